// Package connflag defines the connection flags that the operator's commands share, and decides
// which cluster and credentials a command line means.
//
// The first of these names the cluster:
//
//  1. --endpoints, or an inventory given with -f. With both, the endpoints must be members of
//     the inventory.
//  2. ETCDCTL_ENDPOINTS, or the inventory in THESEUS_INVENTORY, with the same rule for both.
//  3. The command's default.
//
// TLS and login flags always apply. The settings that they leave open come from the inventory if
// one names the cluster, and otherwise from the ETCDCTL_ variables, but never from both.
package connflag
