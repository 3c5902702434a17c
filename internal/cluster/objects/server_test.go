package objects

import (
	"fmt"
	"os"
	"testing"
	"time"
)

// TestServer holds a real server to what Store promises. OTTLA_TEST_STORE names a location there, and the server and credentials are those of the AWS
// tools: `go run ./test/harness/run store s3 DIR` starts one and prints its settings.
func TestServer(t *testing.T) {
	location := os.Getenv("OTTLA_TEST_STORE")
	if location == "" {
		t.Skip("OTTLA_TEST_STORE names no location")
	}
	s, err := NewS3(fmt.Sprintf("%s/%d", location, time.Now().UnixNano()))
	if err != nil {
		t.Fatal(err)
	}
	if err := check(t, s); err != nil {
		t.Fatal(err)
	}
	holds(t, s)
}
