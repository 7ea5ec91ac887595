package launch

import (
	"maps"
	"sync"

	"theseus/internal/setting"
)

// Flag is the history of one flag of etcd, 3.1 to 3.7. Minors are 3.x.
type Flag = setting.Flag

// Flags returns the flag history by name.
var Flags = sync.OnceValue(func() map[string]Flag {
	return maps.Clone(setting.History())
})
