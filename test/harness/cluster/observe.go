package cluster

import "os"

// NoObserve, in its environment, keeps an upgrade from waiting after the first member on each release. Every test
// that imports this package has it in its own. One that tests the wait gives --observe.
const NoObserve = observeVariable + "=0"

const observeVariable = "THESEUS_OBSERVE"

// NoProgress keeps a slow command from printing that it is still working. It is set like [NoObserve].
const NoProgress = progressVariable + "=0"

const progressVariable = "THESEUS_PROGRESS"

func init() {
	_ = os.Setenv(progressVariable, "0") // the name is valid
	_ = os.Setenv(observeVariable, "0")  // the name is valid
}
