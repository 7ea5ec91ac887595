// Package history records client requests and responses, and checks them afterwards.
//
// Linearizable checks the requests with porcupine, against a model of one key's value and
// modification revision. A request without a response may have taken effect at any later
// time, or never. CheckWatch checks watch streams against etcd's six guarantees: ordered,
// unique, atomic, reliable, resumable and bookmarkable.
package history
