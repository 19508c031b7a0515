apiVersion: v2
name: flotilla
description: A message broker with built-in Raft, for Kafka, gRPC and HTTP clients
type: application
version: 1.1.0
appVersion: 1.1.0
kubeVersion: ">=1.26.0-0"
