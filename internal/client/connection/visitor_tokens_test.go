package connection

import (
	"errors"
	"testing"
)

func TestTokensNeedLoopbackWithoutTLS(t *testing.T) {
	for address, allowed := range map[string]bool{
		"127.0.0.1:9092": true, "[::1]:9092": true, "192.0.2.1:9092": false, "[2001:db8::1]:9092": false, "": false,
	} {
		if err := requireLoopback("tcp", address, nil); errors.Is(err, ErrTokenExposed) == allowed {
			t.Errorf("%q: %v", address, err)
		}
	}
}
