package health

import (
	"cmp"
	"errors"
	"fmt"
	"time"

	"theseus/internal/base/lists"
	"theseus/internal/ops/judge/safety"
)

// barredLimit outlasts the refusals that end by themselves, such as that of a token from before a restart.
const barredLimit = 15 * time.Second

// ErrBarred is the error of a wait for a member that runs, and may well serve other clients.
var ErrBarred = errors.New("is running, but cannot be asked")

// LoginWatch ends a wait for members that keep refusing the client's login or certificate. The zero value is ready to use.
type LoginWatch struct{ since time.Time }

// Check takes each round of the awaited members' responses. Its error is [Final], and wraps [ErrBarred].
func (w *LoginWatch) Check(views ...View) error {
	v, barred := lists.Find(views, func(v View) bool { return v.Cause.Barred() })
	if !barred {
		w.since = time.Time{}
		return nil
	}
	if w.since = cmp.Or(w.since, time.Now()); time.Since(w.since) < barredLimit {
		return nil
	}
	if v.Cause.Denied() {
		v.Err += "; " + safety.LoginAdvice.String()
	}
	return Final(fmt.Errorf("%s %w: %s", v.Name, ErrBarred, v.Err))
}
