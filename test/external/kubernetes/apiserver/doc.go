// Package apiserver runs a real kube-apiserver on three real members, which go from etcd to
// Theseus and back under it, and judges what its clients were told. Another one runs members in
// a StatefulSet, which theseus upgrade moves. make long AREA=kubernetes-apiserver runs both.
package apiserver
