package main

import (
	"strings"
	"testing"

	"github.com/compose-spec/compose-go/v2/cli"
)

// TestComposeFile loads the compose file with Docker Compose's parser, which rejects unknown keys.
func TestComposeFile(t *testing.T) {
	options, err := cli.NewProjectOptions([]string{"../deploy/compose.yaml"}, cli.WithName("test"))
	if err != nil {
		t.Fatal(err)
	}
	project, err := options.LoadProject(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	broker, err := project.GetService("ottla")
	if err != nil {
		t.Fatal(err)
	}
	if !strings.HasPrefix(broker.Image, "ottla:") {
		t.Errorf("the image is %q, want a name that starts with ottla:", broker.Image)
	}
	for _, port := range broker.Ports {
		if port.HostIP != "127.0.0.1" {
			t.Errorf("port %d is open to %q, although authentication is off", port.Target, port.HostIP)
		}
	}
}
