apiVersion: v2
name: dcache
description: A distributed, erasure-coded in-memory cache that speaks the Redis protocol
type: application
version: 0.12.0
appVersion: 0.12.0
kubeVersion: '>=1.25.0-0'
