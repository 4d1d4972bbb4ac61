{{/* Refuses values with which no node would start. test/deploy/chart.test.ts compares these rules with those of a node. */}}

{{- define "dcache.checkShape" -}}
{{- $limits := (.Files.Get "files/settings.yaml" | fromYaml).limits -}}
{{- $k := int .Values.k -}}
{{- $m := int .Values.m -}}
{{- if gt (add .Values.founders .Values.addedNodes) (int $limits.nodes) -}}
{{- fail (printf "founders + addedNodes must not exceed %v" $limits.nodes) -}}
{{- end -}}
{{- if or $k $m -}}
{{- if ne .Values.mode "ecc" }}{{ fail "k and m apply only to ecc mode; remove them" }}{{ end -}}
{{- if not (and $k $m) }}{{ fail "k and m must be set together" }}{{ end -}}
{{- if gt (add $k $m) (add .Values.founders .Values.addedNodes) }}{{ fail "k + m must not exceed founders + addedNodes" }}{{ end -}}
{{- if ge $m $k }}{{ fail "m must be below k, so that k nodes are a majority" }}{{ end -}}
{{- if or (gt $k (int $limits.k)) (gt $m (int $limits.m)) -}}
{{- fail (printf "k is at most %v, and m at most %v" $limits.k $limits.m) -}}
{{- end -}}
{{- end -}}
{{- end }}

{{/* Converts a Kubernetes quantity such as 2Gi, or a size of dcache such as 2gb, to bytes. */}}
{{- define "dcache.bytes" -}}
{{- $text := toString . -}}
{{- $unit := regexFind "[a-zA-Z]*$" $text -}}
{{- $decimal := dict "" 1 "m" 0.001 "k" 1e3 "M" 1e6 "G" 1e9 "T" 1e12 "P" 1e15 -}}
{{- $binary := dict "b" 1 "ki" 1024 "kb" 1024 "mi" 1048576 "mb" 1048576 "gi" 1073741824 "gb" 1073741824 "ti" 1099511627776 "pi" 1125899906842624 -}}
{{- $factor := get $decimal $unit | default (get $binary (lower $unit)) | required (printf "%q is not a size" $text) -}}
{{- mulf (trimSuffix $unit $text | trim | float64) $factor | int64 -}}
{{- end }}

{{/* Takes the root context and the settings as nodes get them. */}}
{{- define "dcache.checkSettings" -}}
{{- $file := .root.Files.Get "files/settings.yaml" | fromYaml -}}
{{- $values := .root.Values -}}
{{- $numbers := dict -}}
{{- range $flag, $rule := $file.settings }}{{ $_ := set $numbers $flag (int64 $rule.default) }}{{ end -}}
{{- range $flag, $value := .settings -}}
{{- $rule := get $file.settings $flag | required (printf "settings.%s is not a node setting" $flag) -}}
{{- $text := kindIs "string" $value | ternary $value (toJson $value) -}}
{{- if and $rule.eccOnly (ne $values.mode "ecc") -}}
{{- fail (printf "settings.%s applies only to ecc mode; remove it" $flag) -}}
{{- end -}}
{{- $number := int64 (float64 $text) -}}
{{- $isInRange := or (not $rule.max) (and (ge $number (int64 $rule.min)) (le $number (int64 $rule.max))) -}}
{{- if not (and $isInRange (regexMatch ($rule.pattern | default "") $text)) -}}
{{- fail (printf "settings.%s is %q; it must be %s" $flag $text $rule.allowed) -}}
{{- end -}}
{{- $_ := set $numbers $flag $number -}}
{{- end -}}

{{- $electionMs := mul (get $numbers "tick-ms") (get $numbers "election-ticks") -}}
{{- $heartbeatMs := get $numbers "heartbeat-ms" -}}
{{- $leaseMs := get $numbers "lease-ms" -}}
{{- $timeoutMs := get $numbers "heartbeat-timeout-ms" -}}
{{- $rules := dict
  "election-ticks must be at least twice heartbeat-ticks" (ge (get $numbers "election-ticks") (mul 2 (get $numbers "heartbeat-ticks")))
  "hang-ms must be at least twice the election timeout" (or (not (hasKey .settings "hang-ms")) (ge (get $numbers "hang-ms") (mul 2 $electionMs)))
  (printf "all pods together have at most %v workers" $file.limits.nodes) (le (mul (get $numbers "workers") (add $values.founders $values.addedNodes)) (int64 $file.limits.nodes))
  "tls-cert and tls-key must be set together" (eq (hasKey .settings "tls-cert") (hasKey .settings "tls-key"))
-}}
{{- if eq $values.mode "ecc" -}}
{{- $leaseWithDrift := div (mul $leaseMs (add 100 (get $numbers "drift-percent"))) 100 -}}
{{- $_ := set $rules "lease-ms must be at least three times heartbeat-ms" (ge $leaseMs (mul 3 $heartbeatMs)) -}}
{{- $_ := set $rules "the election timeout must be at least twice heartbeat-ms" (ge $electionMs (mul 2 $heartbeatMs)) -}}
{{- $_ := set $rules "heartbeat-timeout-ms must be above lease-ms with drift" (gt $timeoutMs $leaseWithDrift) -}}
{{- $_ := set $rules "link-timeout-ms must be above heartbeat-timeout-ms" (gt (get $numbers "link-timeout-ms") $timeoutMs) -}}
{{- end -}}
{{- $memory := get .settings "max-memory" | toString -}}
{{- if eq $memory "off" -}}
{{- $_ := set $rules "eviction needs a max-memory" (get .settings "eviction" | default "noeviction" | lower | eq "noeviction") -}}
{{- else if ne $memory "auto" -}}
{{- $mib := divf (include "dcache.bytes" $memory) 1048576 -}}
{{- $workers := get $numbers "workers" -}}
{{- $code := $values.k | empty | ternary (toString $values.founders) (printf "%v+%v" $values.k $values.m) -}}
{{- $least := eq $values.mode "ecc" | ternary (get $file.leastMib $code) 1 | mul $workers -}}
{{- $mostGib := eq $values.mode "ecc" | ternary 16384 16 | mul $workers -}}
{{- $_ := set $rules (printf "max-memory must be from %dmb to %dgb in %s mode" $least $mostGib $values.mode) (and (ge $mib (float64 $least)) (le $mib (mulf 1024 $mostGib))) -}}
{{- end -}}
{{- $rate := get .settings "recovery-rate" | default "off" | toString -}}
{{- $_ := set $rules "recovery-rate must be at least 64kb" (or (eq $rate "off") (ge (include "dcache.bytes" ($rate | replace "off" "0") | int64) 65536)) -}}
{{- range $problem, $holds := $rules }}{{ if not $holds }}{{ fail (printf "in settings, %s" $problem) }}{{ end }}{{ end -}}
{{- end }}

{{/*
Refuses a max-memory at which Kubernetes would kill a full node, unless the installed StatefulSet has the same figures.
A small pod may have what `auto` would give it.
*/}}
{{- define "dcache.checkMemory" -}}
{{- $value := get .settings "max-memory" -}}
{{- $memory := kindIs "string" $value | ternary $value (toJson $value) -}}
{{- if not (has (lower $memory) (list "auto" "off")) -}}
{{- $limit := include "dcache.bytes" .root.Values.resources.limits.memory -}}
{{- $isUnchanged := false -}}
{{- range dig "spec" "template" "spec" "containers" list .installed -}}
{{- $hasLimit := dig "resources" "limits" "memory" 0 . | include "dcache.bytes" | eq $limit -}}
{{- if and $hasLimit (has (dict "name" "DCACHE_MAX_MEMORY" "value" $memory) .env) }}{{ $isUnchanged = true }}{{ end -}}
{{- end -}}
{{- $overheadMib := mul (.root.Files.Get "files/settings.yaml" | fromYaml).limits.overheadMib (get .settings "workers" | default 1) -}}
{{- $limitMib := div $limit 1048576 -}}
{{- $mostMib := max (sub $limitMib $overheadMib) (divf $limitMib 6 | ceil) -}}
{{- if and (not $isUnchanged) (gt (include "dcache.bytes" $memory | int64) (mul $mostMib 1048576)) -}}
{{- fail (printf "settings.max-memory is %s, but a pod of %dMi holds at most %dmb of data; lower it, or raise resources.limits.memory" $memory $limitMib $mostMib) -}}
{{- end -}}
{{- end -}}
{{- end }}

{{/* The API server would refuse such a change only after Helm has applied the other resources. */}}
{{- define "dcache.checkClaimTemplate" -}}
{{- $storage := .root.Values.storage -}}
{{- range dig "spec" "volumeClaimTemplates" list .installed -}}
{{- $size := .spec.resources.requests.storage -}}
{{- $class := .spec.storageClassName | default "" -}}
{{- if or (ne (include "dcache.bytes" $size) (include "dcache.bytes" ($storage.size | default $size))) (ne $class ($storage.className | default "")) -}}
{{- $remedy := printf "kubectl delete statefulset -n %s %s --cascade=orphan" $.root.Release.Namespace (include "dcache.name" $.root) -}}
{{- fail (printf "Kubernetes cannot change storage.size (%s) or storage.className (%q) of a StatefulSet. Grow existing claims with `kubectl edit pvc`. To change future claims, first run `%s`, which keeps the pods" $size $class $remedy) -}}
{{- end -}}
{{- end -}}
{{- end }}

{{/* The disk space of a full node in MiB (docs/operations/sizing.md). Takes the root context, the settings, the default of `persist`,
and optionally `copies`, the size of the data with its parity. Without that, the parity of a full node stays in memory. */}}
{{- define "dcache.diskMib" -}}
{{- $limit := divf (include "dcache.bytes" .root.Values.resources.limits.memory) 1048576 -}}
{{- $limits := (.root.Files.Get "files/settings.yaml" | fromYaml).limits -}}
{{- $data := maxf (subf (mulf $limit 0.9) $limits.peakOverheadMib) (divf $limit 6) -}}
{{- $memory := get .settings "max-memory" | toString -}}
{{- if not (has $memory (list "auto" "off")) }}{{ $data = divf (include "dcache.bytes" $memory) 1048576 }}{{ end -}}
{{- $persist := get .settings "persist" | default .persist | lower -}}
{{- if ne .root.Values.mode "ecc" }}{{ mulf $data 3 | ceil | int64 }}
{{- else if eq $persist "off" }}0
{{- else if eq $persist "stop" }}{{ ceil $data | int64 }}
{{- else }}{{ mulf $data (.copies | default 1) $limits.journalDiskFactor | addf $limits.journalDiskBaseMib | ceil | int64 }}
{{- end -}}
{{- end }}
