package config

import (
	"strings"
	"testing"
)

func TestStoreLogIsSecret(t *testing.T) {
	const url = "postgres://ottla:hunter2@db.example/ottla?sslmode=require"
	for want, set := range map[string][]string{
		"store.log needs a store": {"store.log=" + url},
		"do not look like a key":  {"store=dir", url},
		"want key=value":          {"store=dir", "store.log " + url},
		"quotes":                  {"store=dir", `store.log="` + url + `"`},
	} {
		if _, err := Load(Input{Set: set}); err == nil || !strings.Contains(err.Error(), want) || strings.Contains(err.Error(), "hunter2") {
			t.Errorf("%q: got %v, want %q without the password", set, err, want)
		}
	}
	c, err := Load(Input{Set: []string{"store=dir"}, Environ: []string{"OTTLA_STORE_LOG=" + url}})
	if err != nil {
		t.Fatal(err)
	}
	if v, _ := c.Lookup("store.log"); v.Text != url || v.Shown() != secretShown {
		t.Errorf("the value %q is shown as %q", v.Text, v.Shown())
	}
}
