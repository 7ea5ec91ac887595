apiVersion: v2
name: theseus
description: An etcd-compatible key-value store
type: application
version: 0.10.0
appVersion: 0.10.0
