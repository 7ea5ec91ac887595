// Package commandbench times each operator command beside the same job by hand with etcd's own tools.
//
// `make bench NAME=commands` runs it. Both jobs of a row start from the same copy of three etcd 3.5 members under runit,
// run beside the same client, and must leave the same result. The table at the end names the targets that were
// missed. Only a job that fails, or leaves a wrong result, fails the benchmark.
package commandbench
