# What ts-proto makes of the schemas; run by `npm run generate`. Paths are from the top of the project.
version: v2
plugins:
  - local: protoc-gen-ts_proto
    out: src/net/grpc/generated
    strategy: all
    opt:
      # Not "grpc-js": its serializers copy every encoded message once more (grpc/service-definition.ts).
      - outputServices=generic-definitions
      - esModuleInterop=true
      - importSuffix=.js
      # Not "node": that copies every bytes field into a new Buffer. With "both" a decoded field is a view of the message.
      - env=both
      # Indexes, terms and versions stay below 2^53; a larger number fails the call instead of losing digits.
      - forceLong=number
      # Where a schema says jstype = JS_STRING the full 64 bits matter, and the field is a string of digits.
      - useJsTypeOverride=true
      - oneof=unions-value
      # A message is written field by field: a forgotten one does not compile.
      - useOptionals=none
      - outputPartialMethods=false
      - outputJsonMethods=false
      - enumsAsLiterals=true
      - unrecognizedEnum=false
      - exportCommonSymbols=false
      - annotateFilesWithVersion=false
