package storm

import (
	"testing"

	"ottla/internal/base/longtest"
)

func TestMain(m *testing.M) { longtest.RunWaiting(m) }
