package history

import (
	"fmt"
	"math/rand/v2"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/sim/ledger"
	"ottla/internal/sim/world"
)

func init() {
	addFeature(historyFeature{
		name: "acls",
		configure: func(_ *simHistory, _ *rand.Rand, o *world.Options) {
			o.Settings = append(o.Settings, "super.users=User:ANONYMOUS",
				"authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer")
		},
		start: func(h *simHistory, rng *rand.Rand) {
			h.grant(rng)
			h.grant(rng)
			if rng.IntN(2) == 0 {
				h.changeQuota(rng)
			}
		},
		steps: []historyStep{
			{name: "grant", kind: byOperator, weight: 2, do: (*simHistory).grant},
			{name: "revoke", kind: byOperator, weight: 2, do: (*simHistory).revoke},
			{name: "change a quota", kind: byOperator, weight: 1, do: (*simHistory).changeQuota},
		},
		quiet: (*simHistory).awaitLateRequests,
	})
}

// permission allows a user an operation on a topic.
type permission struct {
	user      string
	operation kmsg.ACLOperation
	topic     string
}

// permissions include those of an application whose topic does not exist yet.
var permissions = []permission{
	{"shop", kmsg.ACLOperationWrite, "orders"},
	{"shop", kmsg.ACLOperationRead, "orders"},
	{"mailer", kmsg.ACLOperationRead, "orders"},
	{"mailer", kmsg.ACLOperationRead, "users"},
	{"reporter", kmsg.ACLOperationCreate, "reports"},
	{"reporter", kmsg.ACLOperationWrite, "reports"},
}

const granted = "granted"

func (p permission) command(verb string, more ...string) []string {
	operation := strings.ToLower(p.operation.String())
	return append([]string{"acl", verb, "--user", p.user, "--operation", operation, "--topic", p.topic}, more...)
}

func aclOf(l *ledger.Ledger, p permission) *ledger.Value {
	return l.Value(ledger.Value{
		Name: fmt.Sprintf("the permission of %s to %v %s", p.user, p.operation, p.topic),
		Kind: "acl",
		Home: world.ToController(),
		Read: func(k *ledger.Client) (string, error) {
			resp, err := k.Request(world.ToController(), &kmsg.DescribeACLsRequest{
				Version:             3,
				ResourceType:        kmsg.ACLResourceTypeTopic,
				ResourceName:        &p.topic,
				ResourcePatternType: kmsg.ACLResourcePatternTypeLiteral,
				Principal:           new("User:" + p.user),
				Operation:           p.operation,
				PermissionType:      kmsg.ACLPermissionTypeAllow,
			})
			if err != nil || len(resp.(*kmsg.DescribeACLsResponse).Resources) == 0 {
				return "", err
			}
			return granted, nil
		},
	})
}

func (h *simHistory) grant(rng *rand.Rand) bool {
	p := oneOf(rng, permissions...)
	h.setByCommand(rng, aclOf(h.Ledger, p), granted, p.command("add")...)
	return true
}

func (h *simHistory) revoke(rng *rand.Rand) bool {
	for _, i := range rng.Perm(len(permissions)) {
		if p := permissions[i]; h.MayBe(aclOf(h.Ledger, p), granted) {
			h.setByCommand(rng, aclOf(h.Ledger, p), "", p.command("remove", "--execute")...)
			return true
		}
	}
	return false
}

const quotaKey = "producer_byte_rate"

func quotaOf(l *ledger.Ledger, user string) *ledger.Value {
	return l.Value(ledger.Value{
		Name: "the quota of " + user,
		Kind: "quota",
		Home: world.ToController(),
		Read: func(k *ledger.Client) (string, error) {
			resp, err := k.Request(world.ToController(), &kmsg.DescribeClientQuotasRequest{
				Version:    1,
				Components: []kmsg.DescribeClientQuotasRequestComponent{{EntityType: "user", Match: &user}},
			})
			if err != nil {
				return "", err
			}
			for _, entry := range resp.(*kmsg.DescribeClientQuotasResponse).Entries {
				for _, v := range entry.Values {
					if v.Key == quotaKey {
						return strconv.FormatFloat(v.Value, 'f', -1, 64), nil
					}
				}
			}
			return "", nil
		},
	})
}

func (h *simHistory) changeQuota(rng *rand.Rand) bool {
	user := oneOf(rng, "shop", "reporter")
	v := quotaOf(h.Ledger, user)
	if !h.MayBe(v, "") && rng.IntN(2) == 0 {
		h.setByCommand(rng, v, "", "quota", "delete", "--user", user)
		return true
	}
	rate := strconv.Itoa(100_000 * (1 + rng.IntN(9)))
	h.setByCommand(rng, v, rate, "quota", "set", "--user", user, quotaKey+"="+rate)
	return true
}
