// Package chart tests the Helm chart in packaging/chart with the real Helm, on a cluster of package k8scluster.
// It runs the commands of docs/operate/helm.md as they are written, except for the image's name and a lower
// request for CPU. HELM4 names Helm 4, which only TestHelmVersions needs.
//
// The render tests need only `make helm` and the git history. With THESEUS_REWRITE=1, they write
// packaging/kubernetes/statefulset.yaml and the chart's settings.txt.
package chart
