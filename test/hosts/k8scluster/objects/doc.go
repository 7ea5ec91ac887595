// Package objects tests --decode, --manifest and the space report on what a real kube-apiserver has stored.
// The server runs as a plain process on loopback, so this needs neither root nor Docker.
package objects
