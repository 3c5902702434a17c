package query

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// ScramIterations is the highest SCRAM iteration count that Kafka accepts. It costs a client a few milliseconds per
// connection, and an attacker the same per guessed password.
const ScramIterations = 16384

// Mechanisms returns the SCRAM mechanisms. A user has a separate credential for each.
func Mechanisms() []kadm.ScramMechanism {
	return []kadm.ScramMechanism{kadm.ScramSha256, kadm.ScramSha512}
}

// Users describes the SCRAM credentials of the given users, or of all users if names is empty.
func (c *Client) Users(ctx context.Context, names ...string) (kadm.DescribedUserSCRAMs, error) {
	// Without names, this list is empty, but not null. That is why the request is not left to kadm, which sends null:
	// if Kafka 4.3.1 denies a request with a null list, it never responds.
	list := make([]kmsg.DescribeUserSCRAMCredentialsRequestUser, len(names))
	for i, name := range names {
		list[i].Name = name
	}
	users, err := c.describeUsers(ctx, list)
	if err == nil && len(names) == 0 && len(users) == 0 {
		// Some implementations list all users only for null, which is safe now that the request was allowed.
		return c.RelistUsers(ctx)
	}
	return users, err
}

// RelistUsers is like Users without names, but always needs only one round trip. Call it only after Users has
// succeeded, because Kafka 4.3.1 does not respond if it denies the request.
func (c *Client) RelistUsers(ctx context.Context) (kadm.DescribedUserSCRAMs, error) {
	return c.describeUsers(ctx, nil)
}

func (c *Client) describeUsers(
	ctx context.Context, list []kmsg.DescribeUserSCRAMCredentialsRequestUser,
) (kadm.DescribedUserSCRAMs, error) {
	req := kmsg.NewPtrDescribeUserSCRAMCredentialsRequest()
	req.Users = list
	resp, err := req.RequestWith(ctx, c.raw)
	if err != nil {
		return nil, err
	}
	if err := kerr.ErrorForCode(resp.ErrorCode); err != nil {
		return nil, err
	}
	out := kadm.DescribedUserSCRAMs{}
	for _, x := range resp.Results {
		user := kadm.DescribedUserSCRAM{User: x.User, Err: kerr.ErrorForCode(x.ErrorCode)}
		if x.ErrorMessage != nil {
			user.ErrMessage = *x.ErrorMessage
		}
		for _, info := range x.CredentialInfos {
			user.CredInfos = append(user.CredInfos, kadm.CredInfo{
				Mechanism:  kadm.ScramMechanism(info.Mechanism),
				Iterations: info.Iterations,
			})
		}
		out[x.User] = user
	}
	return out, nil
}

// MechanismsOf returns the mechanisms for which a user has a credential, or nil if the user does not exist.
func (c *Client) MechanismsOf(ctx context.Context, name string) (out []kadm.ScramMechanism, err error) {
	found, err := c.Users(ctx, name)
	if err == nil {
		err = refusal(found[name].Err, found[name].ErrMessage)
	}
	if errors.Is(err, kerr.ResourceNotFound) {
		return nil, nil
	}
	for _, info := range found[name].CredInfos {
		out = append(out, info.Mechanism)
	}
	return out, err
}

// AlterUser changes a user's credentials. It sends one request per change, because brokers reject a request that
// changes the same user twice.
func (c *Client) AlterUser(
	ctx context.Context, name string, deletions []kadm.DeleteSCRAM, upserts []kadm.UpsertSCRAM,
) error {
	var changes []credentialChange
	for _, d := range deletions {
		changes = append(changes, credentialChange{deletions: []kadm.DeleteSCRAM{d}})
	}
	for _, u := range upserts {
		changes = append(changes, credentialChange{upserts: []kadm.UpsertSCRAM{u}})
	}
	for applied, change := range changes {
		err := c.changeCredential(ctx, name, change)
		if err == nil {
			continue
		}
		if applied == 0 {
			return err
		}
		done := fmt.Sprintf("%d of the user's %d credentials were changed", applied, len(changes))
		return &PartialError{Done: done, Cause: err}
	}
	return nil
}

// credentialChange is the content of one request: either one deletion or one upsert.
type credentialChange struct {
	deletions []kadm.DeleteSCRAM
	upserts   []kadm.UpsertSCRAM
}

func (c *Client) changeCredential(ctx context.Context, name string, change credentialChange) error {
	results, err := c.admin.AlterUserSCRAMs(ctx, change.deletions, change.upserts)
	if err != nil {
		return err
	}
	return refusal(results[name].Err, results[name].ErrMessage)
}

// SetPassword creates or replaces a user's credentials. The brokers receive only salted hashes.
func (c *Client) SetPassword(
	ctx context.Context, name, password string, mechanisms []kadm.ScramMechanism, iterations int32,
) error {
	var upserts []kadm.UpsertSCRAM
	for _, m := range mechanisms {
		upserts = append(upserts, kadm.UpsertSCRAM{
			User:       name,
			Mechanism:  m,
			Iterations: iterations,
			Password:   password,
		})
	}
	return c.AlterUser(ctx, name, nil, upserts)
}

// DeleteUser deletes all credentials of a user. It returns kerr.ResourceNotFound if there are none.
func (c *Client) DeleteUser(ctx context.Context, name string) error {
	current, err := c.MechanismsOf(ctx, name)
	if err != nil {
		return err
	}
	if len(current) == 0 {
		return kerr.ResourceNotFound
	}
	var deletions []kadm.DeleteSCRAM
	for _, m := range current {
		deletions = append(deletions, kadm.DeleteSCRAM{User: name, Mechanism: m})
	}
	return c.AlterUser(ctx, name, deletions, nil)
}

// SuperUsers reads super.users from a broker, and reports whether the value was available. Apache Kafka hides it as
// sensitive, and every cluster requires the DESCRIBE_CONFIGS permission.
func (c *Client) SuperUsers(ctx context.Context) (principals []string, available bool) {
	brokers, err := c.admin.ListBrokers(ctx)
	if err != nil || len(brokers) == 0 {
		return nil, false
	}
	found, err := c.admin.DescribeBrokerConfigs(ctx, brokers[0].NodeID)
	if err != nil || len(found) == 0 {
		return nil, false
	}
	for _, s := range found[0].Configs {
		if s.Key == "super.users" && !s.Sensitive {
			for principal := range strings.SplitSeq(s.MaybeValue(), ";") {
				principals = append(principals, strings.TrimSpace(principal))
			}
			return principals, true
		}
	}
	return nil, false
}
