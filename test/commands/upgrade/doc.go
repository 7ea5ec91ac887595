// Package upgrade contains end-to-end tests of "theseus upgrade". They run the real binary
// against real etcd processes under client load. The long tests need THESEUS_TIER=long.
package upgrade
