package main

import (
	"fmt"
	"os"
	"path/filepath"
	"testing"
)

// TestClientErrorPatterns checks that the patterns distinguish authorization and authentication failures from other
// client errors.
func TestClientErrorPatterns(t *testing.T) {
	const denied, password = 1, 2
	for text, want := range map[string]int{
		"org.apache.kafka.common.errors.TopicAuthorizationException: Not authorized to access topics: [private]":         denied,
		`KafkaError{code=TOPIC_AUTHORIZATION_FAILED,val=29,str="Broker: Topic authorization failed"}`:                    denied,
		"kafka server: The client is not authorized to access this topic":                                                denied,
		"SaslAuthenticationException: Authentication failed during authentication due to invalid credentials":            password,
		"SASL_AUTHENTICATION_FAILED: SASL Authentication failed.":                                                        password,
		"SecurityDisabledException: No Authorizer is configured.":                                                        0,
		"at async Connection.authenticate (kafkajs/src/network/connection.js:315:5) connect ECONNREFUSED 127.0.0.1:9092": 0,
		"kafka: client has run out of available brokers to talk to: EOF":                                                 0,
	} {
		got := 0
		if deniedPattern.MatchString(text) {
			got |= denied
		}
		if wrongPasswordPattern.MatchString(text) {
			got |= password
		}
		if got != want {
			t.Errorf("%q: %d, want %d", text, got, want)
		}
	}
}

// TestSecretsAreFound checks that secrets are found in a log, even if they are quoted and escaped.
func TestSecretsAreFound(t *testing.T) {
	v := securedEnv{token: "a.b.c"}
	log := filepath.Join(t.TempDir(), "log")
	for text, found := range map[string]bool{
		"user=app":                              false,
		"password=" + adminPassword:             true,
		"x=" + appPassword:                      true,
		fmt.Sprintf("text=%q", appPassword+"!"): true,
		"token=a.b.c":                           true,
	} {
		if err := os.WriteFile(log, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		if err := v.checkNoSecrets(log); (err != nil) != found {
			t.Errorf("%s: %v", text, err)
		}
	}
}
