// Package interop tests Theseus together with real etcd: mixed clusters, data
// directories that move in both directions, and comparisons of responses and command
// output. peers/build.sh builds the etcd binaries.
package interop
