package login

import (
	"encoding/json"
	"fmt"
	"strings"
)

// Update applies changes that another Service has made to its Store: the entries in set, and the removal of other keys.
// It writes nothing. After an error, nothing has changed. As with SetCredential, open connections are unaffected.
//
// setSuper receives the super user status of each changed user. The status is revoked before the credentials change and
// granted afterwards, so that an ordinary user's password never authenticates a super user of the same name.
func (s *Service) Update(set map[string]string, removed []string, setSuper func(name string, super bool)) error {
	// All entries are parsed first, so that an error changes nothing.
	changed, err := parseUsers(set)
	if err != nil {
		return err
	}
	for _, key := range removed {
		if name, found := strings.CutPrefix(key, keyOfUser); found {
			changed[name] = user{}
		}
	}
	s.users.change.Lock()
	defer s.users.change.Unlock()
	if secret := set[keyOfSecret]; secret != "" {
		s.users.secret.Store(&secret)
	}
	for name, x := range changed {
		if x.Super && len(x.Credentials) > 0 {
			s.users.put(name, x)
			setSuper(name, true)
		} else {
			setSuper(name, false)
			s.users.put(name, x)
		}
	}
	return nil
}

// parseUsers returns the users among the entries of a Store, by name.
func parseUsers(entries map[string]string) (map[string]user, error) {
	out := make(map[string]user, len(entries))
	for key, value := range entries {
		name, found := strings.CutPrefix(key, keyOfUser)
		if !found {
			continue
		}
		var x user
		if err := json.Unmarshal([]byte(value), &x); err != nil {
			return nil, fmt.Errorf("login: failed to parse the stored credentials of user %q: %w", name, err)
		}
		out[name] = x
	}
	return out, nil
}
