package member

import (
	"runtime"

	"ottla/internal/base/longtest"
)

// These tests run many tickers in one synctest bubble. With several processors, that can crash the race detector of Go
// 1.26; see runtime.go in internal/sim/fixture.
func init() {
	if longtest.Race {
		runtime.GOMAXPROCS(1)
	}
}
