package console

import (
	"cmp"
	"context"
	"errors"
	"net/http"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/base/phrase"
	"ottla/internal/client/query"
	"ottla/internal/security/acl"
)

// Permissions only decide which actions a page offers, and how a denial is explained. The broker enforces them.

// permissionsTimeout limits the total time that one request waits for permissions. After it, they are unknown.
const permissionsTimeout = 3 * time.Second

// resource is the object of a permission. Its name is empty for the cluster, and if the name is unknown.
type resource struct {
	kind kmsg.ACLResourceType
	name string
}

// permission is an operation on a resource.
type permission struct {
	op kmsg.ACLOperation
	resource
}

// access is the state of one request's permissions.
type access struct {
	needs  string // route.needs
	known  map[resource]query.Permissions
	waited time.Duration
}

// need returns a permission, such as need("READ", "topic", "orders"). op and kind must be constants.
func need(op, kind, name string) permission {
	operation, opErr := acl.ParseOperation(op)
	resourceType, kindErr := kmsg.ParseACLResourceType(kind)
	if opErr != nil || kindErr != nil {
		panic("BUG: invalid permission " + op + " " + kind)
	}
	if resourceType == kmsg.ACLResourceTypeCluster {
		name = ""
	}
	return permission{operation, resource{resourceType, name}}
}

// String returns a phrase such as "READ on the topic orders".
func (p permission) String() string {
	op := acl.OperationName(p.op)
	kind := kindName(p.kind)
	switch {
	case p.kind == kmsg.ACLResourceTypeCluster:
		return op + " on the cluster"
	case p.name == "":
		return op + " on each " + kind + " involved"
	}
	return op + " on the " + kind + " " + phrase.Typed(p.name)
}

// changes reports whether the operation modifies the cluster.
func (p permission) changes() bool {
	return p.op != kmsg.ACLOperationRead && p.op != kmsg.ACLOperationDescribe &&
		p.op != kmsg.ACLOperationDescribeConfigs
}

// loadPermissions requests the permissions on resources concurrently. A list calls it for its rows, at most rowsMax,
// to avoid one round trip after the other.
func (r *request) loadPermissions(resources ...resource) {
	start := time.Now()
	ctx, cancel := context.WithTimeout(r.ctx, permissionsTimeout-r.access.waited)
	defer cancel()
	// Each goroutine writes its own element. The map is filled afterwards, because it has no lock.
	found := make([]query.Permissions, len(resources))
	var requests sync.WaitGroup
	for i, on := range resources {
		isUnnamedGroup := on.kind == kmsg.ACLResourceTypeGroup && on.name == ""
		if r.cluster != nil && !isUnnamedGroup {
			requests.Go(func() { found[i] = r.cluster.Permissions(ctx, on.kind, on.name) })
		}
	}
	requests.Wait()
	r.access.waited += time.Since(start)
	if r.access.known == nil {
		r.access.known = map[resource]query.Permissions{}
	}
	for i, on := range resources {
		r.access.known[on] = found[i]
	}
}

func (r *request) loadTopicPermissions(names []string) {
	topics := make([]resource, len(names))
	for i, name := range names {
		topics[i] = resource{kmsg.ACLResourceTypeTopic, name}
	}
	r.loadPermissions(topics...)
}

// WithPermissions returns topics, after loading the permissions on all of them for May.
func (p *page) WithPermissions(topics []string) []string {
	p.request.loadTopicPermissions(topics)
	return topics
}

func (r *request) permissionsOn(on resource) query.Permissions {
	if _, loaded := r.access.known[on]; !loaded {
		r.loadPermissions(on)
	}
	return r.access.known[on]
}

// lacks reports whether the user is known to lack p. A topic without a name stands for any topic. Only that proves a
// lack of CREATE, which an ACL of either the topic or the cluster can grant.
func (r *request) lacks(p permission) bool {
	if p.op == kmsg.ACLOperationCreate {
		p.resource = resource{kind: kmsg.ACLResourceTypeTopic}
	}
	return r.permissionsOn(p.resource).Denies(p.op)
}

// May reports whether to offer an action that needs the operation op on a "topic", a "group" or the "cluster". It is
// true if the permission is unknown. A read-only console offers no operation that modifies the cluster.
func (p *page) May(op, kind, name string) bool { return p.WhyNot(op, kind, name) == "" }

// WhyNot returns the reason why May is false, or "" if it is true.
func (p *page) WhyNot(op, kind, name string) string {
	switch wanted := need(op, kind, name); {
	case wanted.changes() && !p.Writable:
		return "This console is read-only. " + p.Otherwise
	case p.request.lacks(wanted):
		return p.request.howToGet(wanted)
	}
	return ""
}

// Visible returns the words that qualify an empty list of topics or groups if ACLs may hide some, and otherwise "".
func (p *page) Visible(kind string) string {
	hides := p.request.lacks(need("DESCRIBE", "cluster", "")) // That permission lists all groups.
	if kind == "topic" {
		hides = p.request.mayHideTopics()
	}
	if hides {
		return " that you are allowed to see"
	}
	return ""
}

// mayHideTopics reports whether ACLs may hide topics. The broker counts and logs the probe of MayHide as a denial, on
// every refresh. Most users need no probe, because their permissions on the cluster show that ACLs apply to them.
func (r *request) mayHideTopics() bool {
	return r.lacks(need("ALTER", "cluster", "")) || r.cluster.MayHide(r.ctx, kmsg.ACLResourceTypeTopic)
}

// principal returns the user's principal, or "" if it is unknown.
func (r *request) principal() string {
	if r.user.Principal == "" && r.user.Name != "" {
		return acl.UserType + r.user.Name
	}
	return r.user.Principal
}

// howToGet names missing permissions, and the commands that grant them. Unknown names become placeholders.
func (r *request) howToGet(missing ...permission) string {
	var names, commands []string
	for _, p := range missing {
		rule := acl.Rule{
			Resource:  p.kind,
			Name:      cmp.Or(p.name, p.kind.String()),
			Operation: p.op,
			Principal: cmp.Or(r.principal(), acl.UserType+"USER"),
			Host:      acl.AnyHost,
		}
		name := p.String()
		if p.kind == kmsg.ACLResourceTypeGroup && p.name == acl.AnyName { // A client may choose that name.
			name += " (in an ACL, that name stands for all groups)"
		}
		names = append(names, name)
		commands = append(commands, rule.AddCommand())
	}
	return "You need " + strings.Join(names, " and ") + ". An administrator can grant that with: " +
		strings.Join(commands, " && ")
}

// routeNeeds returns the permissions in route.needs, with the names that this request specifies.
func (r *request) routeNeeds() (out []permission) {
	for text := range strings.SplitSeq(r.access.needs, ", ") {
		op, on, found := strings.Cut(text, " ")
		if !found {
			continue
		}
		kind, field, _ := strings.Cut(on, " ")
		name := ""
		if kind == "group" && field == "name" {
			name = r.groupName()
		} else if field != "" {
			for field := range strings.SplitSeq(field, "|") {
				name = cmp.Or(name, strings.TrimSpace(r.FormValue(field)))
			}
		}
		out = append(out, need(op, kind, name))
	}
	return out
}

// needing converts an authorization failure to a problem that names which of the candidates are missing. It returns
// other errors unchanged. Callers use it if they know more than route.needs, as for one section of a page.
func (r *request) needing(err error, candidates ...permission) error {
	if !query.IsDenied(err) {
		return err
	}
	return r.denial(err, candidates)
}

// denial explains the authorization failure err. Its code identifies only the type of the resource.
func (r *request) denial(err error, candidates []permission) *problem {
	kind := query.DeniedResource(err)
	var all, missing []permission
	for _, p := range candidates {
		at, is := errors.AsType[*query.PartitionError](err)
		if is && p.name == "" && p.kind == kmsg.ACLResourceTypeTopic {
			p.name = at.Topic
		}
		if p.kind != kind || slices.Contains(all, p) {
			continue
		}
		all = append(all, p)
		if !r.permissionsOn(p.resource).Allows(p.op) {
			missing = append(missing, p)
		}
	}
	if len(missing) == 0 { // the ACLs have just changed
		missing = all
	}
	if len(missing) == 0 { // a resource that the route does not list is only looked up
		missing = []permission{{kmsg.ACLOperationDescribe, resource{kind: kind}}}
	}
	return &problem{http.StatusForbidden, "Permission denied. " + r.howToGet(missing...)}
}
