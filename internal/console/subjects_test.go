package console_test

import (
	"html"
	"net/http"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sr"
)

// schemaLinks returns the links from a topic's page to the schemas of its "keys" and "values". The page waits only
// briefly for the registry, so it is reloaded if that wait has ended. Any other failure of the lookup fails the test.
func (s *site) schemaLinks(topic string) map[string]string {
	s.t.Helper()
	path, end := "/topic?name="+topic, time.Now().Add(time.Minute)
	page := s.body(http.StatusOK, path, nil)
	for strings.Contains(page, "context deadline exceeded") && time.Now().Before(end) {
		page = s.body(http.StatusOK, path, nil)
	}
	if strings.Contains(page, "schemas are unknown") {
		s.t.Fatalf("%s does not know the schemas: %.3000s", path, textOf(page))
	}
	links := map[string]string{}
	for _, found := range regexp.MustCompile(`href="([^"]*)">Schema of its (\w+)`).FindAllStringSubmatch(page, -1) {
		links[found[2]] = html.UnescapeString(found[1])
	}
	return links
}

func TestBuiltInRegistry(t *testing.T) {
	t.Parallel()
	s := siteWithACLs(t, "schema.registry.listener=127.0.0.1:0")
	client, err := sr.NewClient(sr.URLs(s.node.RegistryURL()), sr.BasicAuth("admin", "admin"))
	s.must(err)
	for _, field := range []string{`{"name":"old","type":"int"}`, `{"name":"fresh","type":"int","default":0}`} {
		_, err := client.RegisterSchema(t.Context(), "orders-value", sr.Schema{Schema: `{"type":"record","name":"R","fields":[` + field + `]}`}, -1, -1)
		s.must(err)
	}
	s.topic("mine", 1, kgo.SliceRecord([]byte{0, 0, 0, 0, 1, 14}))
	s.topic("orders", 1)
	if links := s.schemaLinks("mine"); len(links) > 0 {
		t.Errorf("a topic without schemas has the links %v", links)
	}
	links := s.schemaLinks("orders")
	if len(links) != 1 || links["values"] == "" {
		t.Fatalf("the links are %v, want only one for the values", links)
	}
	s.get(links["values"], "orders-value", `"name": "fresh"`)
	s.get("/subjects", "Schemas", "orders-value AVRO 2 2")
	s.get("/subject?name=orders-value", "Compatibility BACKWARD", "Changes from version 1 to version 2", `- "name": "old",`, `+ "name": "fresh",`)
	s.get("/subject?name=orders-value&version=1", `"name": "old"`, "not Changes from")
	s.want(http.StatusNotFound, "/subject?name=missing", nil, "Subject 'missing' not found")
	s.get("/messages?topic=mine", `{"old":7}`)
	s.get("/messages/forward?topic=mine&search=old", "plain text is encoded if the other topic has a schema")

	s.grant("READ", "topic", "mine")
	s.get("/subjects", "There are no subjects that you are allowed to see")
	s.want(http.StatusForbidden, "/subject?name=orders-value", nil, "DESCRIBE on the topic 'orders'")
	s.get("/messages?topic=mine", "access was denied", `not {"old":7}`)

	reference := sr.SchemaReference{Name: "R", Subject: "orders-value", Version: 1}
	referrer := sr.Schema{Schema: `{"type":"record","name":"Outer","fields":[{"name":"inner","type":"R"}]}`, References: []sr.SchemaReference{reference}}
	_, err = client.RegisterSchema(t.Context(), "shared-value", referrer, -1, -1)
	s.must(err)
	s.topic("shared", 1, kgo.SliceRecord([]byte{0, 0, 0, 0, 3, 14}))
	s.grant("READ", "topic", "shared")
	s.get("/messages?topic=shared", `{"inner":{"old":7}}`)
	s.get("/subject?name=orders-value&version=1", `"name": "old"`)
	s.want(http.StatusForbidden, "/subject?name=orders-value&version=2", nil, "DESCRIBE on the topic 'orders'")
}
