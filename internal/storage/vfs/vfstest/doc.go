// Package vfstest has file systems for tests: a disk in memory that loses unsynced data
// (NewCrash), and a wrapper that fails on demand (NewFault). The product must not import it.
package vfstest
