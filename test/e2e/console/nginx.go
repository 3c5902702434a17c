package main

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"

	"ottla/test/harness"
)

// proxyHost is the host name in the manual's recipe. walk.mjs makes Chromium resolve it to 127.0.0.1.
const proxyHost = "tools.example.com"

// nginxFrame runs a server block in one process that writes only to its own directory.
const nginxFrame = `daemon off; master_process off; pid nginx.pid; events {}
http {
access_log off; client_body_temp_path tmp; proxy_temp_path tmp; fastcgi_temp_path tmp; uwsgi_temp_path tmp; scgi_temp_path tmp;
%s}
`

var nginxRecipe = regexp.MustCompile("(?s)```nginx\n(.*?)```")

// nginx runs the manual's recipe in front of the console at upstream, and returns the URL for browsers. It replaces
// only the recipe's addresses and the paths of its certificate.
func (s *session) nginx(ctx context.Context, upstream string) (string, error) {
	manual, err := os.ReadFile("docs/operate/console-for-a-team.md")
	if err != nil {
		return "", err
	}
	found := nginxRecipe.FindSubmatch(manual)
	if found == nil {
		return "", errors.New("docs/operate/console-for-a-team.md has no nginx block")
	}
	dir, err := os.MkdirTemp(s.dir, "nginx-")
	if err != nil {
		return "", err
	}
	address, err := harness.FreeAddress()
	if err != nil {
		return "", err
	}
	recipe, err := replaceEach(string(found[1]), map[string]string{
		"listen 443": "listen " + address.String(), "127.0.0.1:9464": upstream, "/etc/ssl/console": dir + "/broker",
	})
	if err != nil {
		return "", err
	}
	file := filepath.Join(dir, "nginx.conf")
	config := fmt.Appendf(nil, nginxFrame, recipe)
	if err := errors.Join(harness.WriteCertificates(dir, "unused"), os.WriteFile(file, config, 0o600)); err != nil {
		return "", err
	}
	p, err := harness.StartProcess(exec.Command("nginx", "-p", dir, "-c", file, "-e", "stderr"),
		filepath.Join(dir, "nginx.log"))
	if err != nil {
		return "", err
	}
	s.processes = append(s.processes, p)
	return fmt.Sprintf("https://%s:%d/kafka/", proxyHost, address.Port), p.Poll(ctx, func() error {
		c, err := net.Dial("tcp", address.String())
		if err != nil {
			return err
		}
		return c.Close()
	})
}
