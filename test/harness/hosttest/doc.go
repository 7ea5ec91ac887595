// Package hosttest has what the tests of the executors share: a real container engine, real
// supervisors, and a small program that stands in for a member.
package hosttest
