{{- $name := include "dcache.name" . -}}
apiVersion: v1
kind: Service
metadata:
  name: {{ $name }}
  labels:
    app: {{ $name }}
    {{- include "dcache.labels" . | nindent 4 }}
spec:
  ipFamilyPolicy: PreferDualStack
  selector: { app: {{ $name }} }
  ports:
    - { name: client, port: 7101 }
    - { name: redis, port: 7501 }
    - { name: redis-cluster, port: 7601 }
    - { name: sentinel, port: 7701 }
---
# This Service gives the nodes DNS names. They must resolve before any node is ready.
# It has only the cluster's primary IP family, because Prometheus could otherwise scrape each node twice.
apiVersion: v1
kind: Service
metadata:
  name: {{ $name }}-nodes
  labels:
    app: {{ $name }}
    app.kubernetes.io/component: nodes
    {{- include "dcache.labels" . | nindent 4 }}
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector: { app: {{ $name }} }
  ports:
    - { name: client, port: 7101 }
    - { name: control, port: 7201 }
    - { name: data, port: 7301 }
    - { name: http, port: 7401 }
    {{- range untilStep 2 (include "dcache.workers" . | add1 | int) 1 }}
    - { name: http-w{{ . }}, port: {{ add 7400 . }} }
    {{- end }}
    - { name: redis, port: 7501 }
    - { name: redis-cluster, port: 7601 }
    - { name: sentinel, port: 7701 }
