apiVersion: v2
name: theseus
description: An etcd-compatible key-value store
type: application
version: 0.9.0
appVersion: 0.9.0
