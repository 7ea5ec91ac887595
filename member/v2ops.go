package member

import (
	"errors"
	"time"

	"theseus/api"
	v2store "theseus/internal/statemachine/v2/store"
)

// Errors of v2 requests, in the words of etcd's v2 API.
var (
	ErrV2KeyNotFound error = v2store.KeyNotFound
	ErrV2NodeExist   error = v2store.KeyExists
	ErrV2NotFile     error = v2store.NotFile
	ErrV2NotDir      error = v2store.NotDir
	ErrV2DirNotEmpty error = v2store.DirNotEmpty
	ErrV2TestFailed  error = v2store.CompareFailed
	ErrV2RootOnly    error = v2store.RootReadOnly
	ErrV2Method            = v2store.ErrMethod // not etcd's
)

// ApplyV2 applies a PUT, POST or DELETE of the v2 API. A request that fails changes nothing.
// Paths below /0 belong to the cluster and are refused.
func (c *Cluster) ApplyV2(r *api.LegacyRequest) error {
	_, err := c.v2.store.Apply(r, c.V2Rules())
	code, refused := errors.AsType[v2store.Code](err)
	switch {
	case !refused:
		return err
	case code == v2store.RaftInternal: // how etcd 3.5 refuses to update a directory
		return ErrV2NotFile
	}
	return code
}

// Expire applies a SYNC request: it removes what has expired at now, in Unix nanoseconds.
func (t *V2Tree) Expire(now int64) { t.store.Expire(now) }

// V2Answer is the result of [V2Tree.Show], and the v2 index.
type V2Answer struct {
	Index uint64
	json  string
}

// JSON returns the response body.
func (a V2Answer) JSON() []byte { return []byte(a.json) }

// Show responds to a GET of a user's key, and returns the v2 error code, or 0. It takes no
// credentials, so it shows nothing while v2 authentication is on.
func (t *V2Tree) Show(key string, recursive bool, now time.Time) (a V2Answer, code int) {
	if on, _ := t.Get(v2store.AuthEnabledPath); on == "true" {
		refusal := v2store.Error{Code: v2store.Unauthorized, Cause: "Insufficient credentials"}
		return V2Answer{t.Index(), string(refusal.AppendJSON(nil))}, int(refusal.Code)
	}
	body, index, err := t.store.AppendGet(nil, v2store.KeysDir+v2store.Clean(key), recursive, now.UnixNano())
	if refusal, ok := errors.AsType[*v2store.Error](err); ok {
		body, code = refusal.AppendJSON(nil), int(refusal.Code)
	}
	return V2Answer{index, string(body)}, code
}
