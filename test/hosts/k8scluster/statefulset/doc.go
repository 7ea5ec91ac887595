// Package statefulset tests `theseus cluster replace`, `recover` and `restore` on a real Kubernetes cluster.
package statefulset
