package httpapi

import (
	"net/http"
	"strconv"
	"strings"
	"sync/atomic"

	v2store "theseus/internal/statemachine/v2/store"
)

// v2ReadOnly counts the reads of readOnlyKeys.
type v2ReadOnly struct{ found, missing atomic.Uint64 }

// readOnlyKeys serves /v2/keys for a program whose Options.V2 has only the methods of [V2].
func (v *v2) readOnlyKeys(w http.ResponseWriter, r *http.Request) {
	v.nameCluster(w)
	if r.Method != http.MethodGet && r.Method != http.MethodHead {
		refusal := v2store.Error{Code: v2store.RootReadOnly, Cause: "v2 keys are read-only: write with the v3 API"}
		w.Header().Set("X-Etcd-Index", "0")
		v.send(w, http.StatusForbidden, append(refusal.AppendJSON(nil), '\n'))
		return
	}
	q, err := parseKeyRequest(r)
	if err == nil && q.Wait {
		err = invalidField("wait")
	}
	if err != nil {
		v.failKey(w, err)
		return
	}
	body, code, index, err := v.Key(strings.TrimPrefix(r.URL.Path, v2KeysPath), q.Recursive)
	if err != nil {
		v.failKey(w, err)
		return
	}
	status, count := http.StatusOK, &v.readOnly.found
	if code != 0 {
		status, count = keyStatus(v2store.Code(code)), &v.readOnly.missing
	}
	count.Add(1)
	v.setIndexes(w, index)
	v.send(w, status, append(body, '\n'))
}

// setIndexes sets the headers of a successful key request.
func (v *v2) setIndexes(w http.ResponseWriter, index uint64) {
	values := []string{strconv.FormatUint(index, 10), strconv.FormatUint(v.Index(), 10), strconv.FormatUint(v.Header().RaftTerm, 10)}
	h := w.Header()
	h["X-Etcd-Index"], h["X-Raft-Index"], h["X-Raft-Term"] = values[0:1:1], values[1:2:2], values[2:3:3]
}
