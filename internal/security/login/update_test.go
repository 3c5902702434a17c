package login

import (
	"bytes"
	"testing"
)

// TestUpdateSharesFakeSalts checks that all brokers show the same salt for an unknown user, as they do for a real one.
func TestUpdateSharesFakeSalts(t *testing.T) {
	store := newMemory()
	controller, front := newTestService(t, store), newTestService(t, nil)
	salt := func(s *Service) []byte { return s.users.fakeCredential("unknown", ScramSHA256).Salt }
	if bytes.Equal(salt(front), salt(newTestService(t, nil))) {
		t.Error("fake salts are predictable before the secret arrives")
	}
	if err := front.Update(store.Entries(), nil, nil); err != nil || !bytes.Equal(salt(front), salt(controller)) {
		t.Errorf("the fake salts differ; error: %v", err)
	}
	if front.SetCredential("alice", ScramSHA256, Credential{}) == nil {
		t.Error("a service without a store changed a user")
	}
}

// TestUpdateOrdersSuperUserChanges checks that the status changes only while the super user's credentials are in place.
func TestUpdateOrdersSuperUserChanges(t *testing.T) {
	s := newTestService(t, nil)
	for _, super := range []string{"true", "false", "true"} {
		calls := 0
		set := map[string]string{"user root": `{"super":` + super + `,"credentials":{"SCRAM-SHA-256":{}}}`}
		err := s.Update(set, nil, func(name string, got bool) {
			if calls++; !s.IsSuperUser(name) || got != (super == "true") {
				t.Errorf("change to %s: got %v, with the super user's credentials: %v", super, got, s.IsSuperUser(name))
			}
		})
		if err != nil || calls != 1 {
			t.Fatal(calls, err)
		}
	}
}
