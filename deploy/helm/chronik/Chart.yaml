apiVersion: v2
name: chronik
description: A Kafka-compatible streaming broker with Raft inside
version: 0.6.0
appVersion: 0.6.0
kubeVersion: ">=1.28.0-0"
