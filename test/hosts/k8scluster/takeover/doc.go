// Package takeover tests, on real Kubernetes, that Theseus takes over a release of Bitnami's etcd chart and
// gives it back.
//
// Neither Bitnami's chart nor its image runs here. testdata/chart has the paths, variables, probes and hook
// that docs/operate/bitnami.md describes, and the old image is real etcd 3.5 behind testdata/startup.
package takeover
