package console

import (
	"cmp"
	"net/http"
	"net/url"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/base/phrase"
	"ottla/internal/security/acl"
)

type aclRow struct{ *acl.Rule }

// Action returns the name of the operation.
func (a aclRow) Action() string { return acl.OperationName(a.Operation) }

// Kind returns the type of the resource in words.
func (a aclRow) Kind() string { return kindName(a.Resource) }

// Warning returns why the ACL probably does not match as intended, or "".
func (a aclRow) Warning() string {
	why, _ := a.Lint(formTerms())
	return why
}

// formTerms returns the labels of the form that adds ACLs.
func formTerms() acl.Terms {
	return acl.Terms{
		Resource: func(kind kmsg.ACLResourceType) string {
			if kind == kmsg.ACLResourceTypeCluster {
				return "the cluster"
			}
			return phrase.Capital(kindName(kind))
		},
		Operation:     "Operation",
		Host:          "IP address",
		WithPrefix:    `with "Names are prefixes"`,
		NoPrefix:      `without "Names are prefixes"`,
		SeveralTopics: "add them one at a time",
	}
}

func kindName(kind kmsg.ACLResourceType) string {
	return strings.ReplaceAll(acl.ResourceFlag(kind), "-", " ")
}

func aclRows(rules []acl.Rule) []aclRow {
	rows := make([]aclRow, len(rules))
	for i := range rules {
		rows[i] = aclRow{&rules[i]}
	}
	return rows
}

// aclUser returns the user to whom the page is limited, or "". The name is escaped twice, as in groupName.
func (r *request) aclUser() string {
	if name, err := url.QueryUnescape(r.get("of")); err == nil {
		return name
	}
	return r.get("of")
}

// acls shows the ACLs that match the filters in the URL.
func (r *request) acls() error {
	rules, err := r.cluster.ACLs(r.ctx)
	if err != nil {
		return r.showUnlisted("ACLs", err)
	}
	excluded := r.filter()
	user := r.aclUser()
	// Without a topic, the zero filter matches every ACL.
	var applies acl.Filter
	if topic := strings.TrimSpace(r.get("topic")); topic != "" {
		applies = acl.Filter{
			Resource: kmsg.ACLResourceTypeTopic,
			Pattern:  kmsg.ACLResourcePatternTypeMatch,
			Name:     &topic,
		}
	}
	all := slices.DeleteFunc(aclRows(rules), func(a aclRow) bool {
		filteredOut := excluded(a.Principal) && excluded(a.Name)
		ofOtherUser := user != "" && a.Principal != acl.UserType+user && a.Principal != acl.AnyPrincipal
		return filteredOut || !applies.Matches(a.Rule) || ofOtherUser
	})
	err = sortRows(r, all, "principal", columns[aclRow]{
		"principal":  by(func(a aclRow) string { return a.Principal }),
		"permission": by(func(a aclRow) string { return a.Permission.String() }),
		"operation":  by(aclRow.Action),
		"resource":   func(a, b aclRow) int { return a.Compare(b.Rule) },
		"host":       by(func(a aclRow) string { return a.Host }),
	})
	if err != nil {
		return err
	}
	rows, pager := paged(r, all)
	return r.show("acls", "access", "ACLs", map[string]any{"Rows": rows, "Pager": pager, "User": user})
}

// newRules returns the ACLs that the form specifies: one for each resource and each of the role's operations on it.
func (r *request) newRules() (rules []acl.Rule, err error) {
	field := func(key string) string { return strings.TrimSpace(r.PostFormValue(key)) }
	role, isRole := map[string]acl.Role{"produce": acl.Producer(), "consume": acl.Consumer()}[field("operation")]
	op, err := acl.ParseOperation(field("operation"))
	if !isRole && err != nil {
		return nil, invalid("Unknown operation %.50q.", field("operation"))
	}
	rule := acl.Rule{
		Principal: acl.UserType + cmp.Or(r.aclUser(), strings.TrimPrefix(field("user"), acl.UserType)),
		Host:      cmp.Or(field("host"), acl.AnyHost),
	}
	if rule.Principal == acl.UserType {
		return nil, invalid("Enter a name in the field User, or * for all users.")
	}
	if rule.Permission, err = kmsg.ParseACLPermissionType(field("permission")); err != nil {
		return nil, invalid("Choose whether to allow or to deny the operation.")
	}
	kinds := []kmsg.ACLResourceType{
		kmsg.ACLResourceTypeTopic,
		kmsg.ACLResourceTypeGroup,
		kmsg.ACLResourceTypeTransactionalId,
		kmsg.ACLResourceTypeCluster,
	}
	for _, kind := range kinds {
		rule.Resource = kind
		rule.Name = field(acl.ResourceFlag(kind))
		rule.Pattern = kmsg.ACLResourcePatternTypeLiteral
		operations := role.Operations[kind]
		switch {
		case rule.Name == "" && slices.Contains(role.Needs, kind):
			return nil, invalid("The permission to %s needs a %s. Enter its name, or * for all.", field("operation"), kindName(kind))
		case rule.Name == "":
			continue
		case !isRole:
			operations = []kmsg.ACLOperation{op}
		case len(operations) == 0:
			return nil, invalid("The permission to %s does not apply to a %s. Add that ACL separately.", field("operation"), kindName(kind))
		}
		// The cluster has one fixed name, so the checkbox applies only to the other resources.
		if field("prefix") != "" && kind != kmsg.ACLResourceTypeCluster {
			rule.Pattern = kmsg.ACLResourcePatternTypePrefixed
		}
		for _, rule.Operation = range operations {
			if err := rule.CheckNew(formTerms()); err != nil {
				return nil, invalid("Nothing was added, because the ACL is invalid. %s.", phrase.Capital(err.Error()))
			}
			rules = append(rules, rule)
		}
	}
	if len(rules) == 0 {
		return nil, invalid("Enter a topic, a group or a transactional id, or select the cluster.")
	}
	return rules, nil
}

func (r *request) addACLs() error {
	before, err := r.cluster.ACLs(r.ctx)
	if err != nil {
		return accessProblem(err)
	}
	rules, err := r.newRules()
	if err != nil {
		return err
	}
	if r.risksLockout(before, slices.Concat(before, rules)) {
		return r.confirmLockout("Add anyway", rules)
	}
	results, err := r.cluster.CreateACLs(r.ctx, rules...)
	if err = cmp.Or(err, cmp.Or(results...)); err != nil {
		// The broker handles each ACL separately, so the others remain.
		if slices.Contains(results, nil) {
			return invalid("Only some of the ACLs were added. %s", r.errorText(err))
		}
		return err
	}
	r.awaitACL(rules[len(rules)-1], true)
	return r.done("acl-added", "/acls", "of", url.QueryEscape(strings.TrimPrefix(rules[0].Principal, acl.UserType)))
}

// deleteACL looks the rule up in the list, so that no request can become a filter that matches several rules.
func (r *request) deleteACL() error {
	before, err := r.cluster.ACLs(r.ctx)
	if err != nil {
		return accessProblem(err)
	}
	key := r.PostFormValue("rule") // ASCII without line breaks
	i := slices.IndexFunc(before, func(rule acl.Rule) bool { return rule.Key() == key })
	if i < 0 {
		return &problem{http.StatusNotFound, "There is no such ACL. It may have been deleted already."}
	}
	if r.risksLockout(before, slices.Concat(before[:i], before[i+1:])) {
		return r.confirmLockout("Delete anyway", before[i:i+1])
	}
	results, err := r.cluster.DeleteACLs(r.ctx, before[i])
	if err = cmp.Or(err, cmp.Or(results...)); err != nil {
		return err
	}
	r.awaitACL(before[i], false)
	return r.done("acl-deleted", "/acls",
		"of", r.get("of"), "filter", r.get("filter"), "topic", r.get("topic"),
		"sort", r.get("sort"), "page", r.get("page"))
}

func (r *request) awaitACL(rule acl.Rule, exists bool) {
	r.awaitVisible(func() (bool, error) {
		rules, err := r.cluster.ACLs(r.ctx)
		return slices.Contains(rules, rule) == exists, err
	})
}

// risksLockout reports whether an unconfirmed change of the ACLs may take away the user's permission to undo it.
func (r *request) risksLockout(before, after []acl.Rule) bool {
	who := r.principal()
	if r.confirmed() || !acl.LocksOut(who, before, after) {
		return false
	}
	isSuperUser := who != "" && slices.Contains(r.superUsers(), who)
	return !isSuperUser
}

func (r *request) confirmLockout(button string, rules []acl.Rule) error {
	return r.show("access_note", "access", "ACLs", accessNote{
		Text:   "This change can lock you out. Managing ACLs needs ALTER and DESCRIBE on the cluster. If you lose them and are not a super user, only another administrator can undo the change.",
		Button: button,
		Back:   "/acls",
		Rules:  aclRows(rules),
		Fields: r.PostForm,
	})
}
