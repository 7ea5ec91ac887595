apiVersion: v2
name: takeover
description: Pods that expect of their image what those of Bitnami's etcd chart do.
version: 1.0.0
