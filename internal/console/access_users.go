package console

import (
	"errors"
	"net/http"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"

	"ottla/internal/base/phrase"
	"ottla/internal/client/query"
	"ottla/internal/security/acl"
)

// passwordBytesMax limits the length of a new password.
const passwordBytesMax = 4 << 10

var errNoUser error = &problem{http.StatusNotFound, "There is no such user."}

type userRow struct {
	kadm.DescribedUserSCRAM
	Super bool // false if unknown
}

func (r *request) users() error {
	found, err := r.cluster.Users(r.ctx)
	if err != nil {
		return r.showUnlisted("Users", err)
	}
	supers := r.superUsers()
	excluded := r.filter()
	var all []userRow
	for name, user := range found {
		if !excluded(name) {
			all = append(all, userRow{user, slices.Contains(supers, acl.UserType+name)})
		}
	}
	byName := by(func(u userRow) string { return u.User })
	if err := sortRows(r, all, "name", columns[userRow]{"name": byName}); err != nil {
		return err
	}
	rows, pager := paged(r, all)
	return r.show("users", "access", "Users", map[string]any{"Rows": rows, "Pager": pager})
}

// superUsers returns the principals that are known to be super users.
func (r *request) superUsers() []string {
	if r.lacks(need("DESCRIBE_CONFIGS", "cluster", "")) {
		return nil
	}
	principals, _ := r.cluster.SuperUsers(r.ctx)
	return principals
}

// mechanisms returns the SCRAM mechanisms of the user specified in the URL, who must exist.
func (r *request) mechanisms() ([]kadm.ScramMechanism, error) {
	current, err := r.cluster.MechanismsOf(r.ctx, r.get("name"))
	if err == nil && len(current) == 0 {
		return nil, errNoUser
	}
	return current, accessProblem(err)
}

func (r *request) showUser() error {
	current, err := r.mechanisms()
	if err != nil {
		return err
	}
	return r.show("user", "access", r.get("name"), current)
}

// setPassword gives a user the password in the body of the request. Errors never contain it.
func (r *request) setPassword(name string, mechanisms []kadm.ScramMechanism) error {
	password := r.PostFormValue("password")
	switch {
	case password == "" || len(password) > passwordBytesMax:
		return invalid("Enter a password of 1 to %d bytes.", passwordBytesMax)
	case password != r.PostFormValue("again"):
		return invalid("Nothing was changed, because the two passwords differ.")
	}
	return accessProblem(r.cluster.SetPassword(r.ctx, name, password, mechanisms, query.ScramIterations))
}

// awaitUser waits until a user has the given number of credentials.
func (r *request) awaitUser(name string, credentials int) {
	r.awaitVisible(func() (bool, error) {
		current, err := r.cluster.MechanismsOf(r.ctx, name)
		return len(current) == credentials, err
	})
}

func (r *request) createUser() error {
	name := strings.TrimSpace(r.PostFormValue("name"))
	if name == "" || strings.HasPrefix(name, acl.UserType) {
		return invalid("Enter a user name, without the prefix %q.", acl.UserType)
	}
	if current, err := r.cluster.MechanismsOf(r.ctx, name); err != nil {
		return accessProblem(err)
	} else if len(current) > 0 {
		text := "The user " + phrase.Typed(name) + " already exists. You can change the password on the user's page."
		return &problem{http.StatusConflict, text}
	}
	if err := r.setPassword(name, query.Mechanisms()); err != nil {
		return err
	}
	r.awaitUser(name, len(query.Mechanisms()))
	return r.done("user-created", "/users", "filter", name)
}

func (r *request) changePassword() error {
	current, err := r.mechanisms()
	if err == nil {
		err = r.setPassword(r.get("name"), current)
	}
	if err != nil {
		return err
	}
	return r.done("password", "/user", "name", r.get("name"))
}

func (r *request) deleteUser() error {
	name := r.get("name")
	if !r.confirmed() {
		if _, err := r.mechanisms(); err != nil {
			return err
		}
		text := "This user will no longer be able to authenticate. The user's ACLs and quotas are kept, and apply to any later user with this name."
		if acl.UserType+name == r.principal() {
			text = "You are signed in as this user, so you will lock yourself out. " + text
		}
		return r.show("access_note", "access", name, accessNote{Text: text, Button: "Delete the user", Back: "/users"})
	}
	if err := r.cluster.DeleteUser(r.ctx, name); errors.Is(err, kerr.ResourceNotFound) {
		return errNoUser
	} else if err != nil {
		return accessProblem(err)
	}
	r.awaitUser(name, 0)
	return r.done("user-deleted", "/users")
}
