package manager

import (
	"context"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/protocol/migrate"
	"ottla/internal/security/acl"
	"ottla/internal/storage/catalog"
)

// secured gives both sides of a fixture an authorizer. The source's fields are guarded by the fixture's mutex.
type secured struct {
	*fixture
	here       *acl.Authorizer
	there      []acl.Rule
	code       int16       // of the source's response
	topicsSeen []int       // the number of copies at each change of the rules
	slow       func() bool // if it is set, it reports whether the source delays its response
}

func secure(f *fixture, there ...acl.Rule) *secured {
	s := &secured{fixture: f, here: acl.NewAuthorizer(acl.Options{}, nil), there: there}
	f.access = AccessTarget{
		ACLs: s.here, Groups: func(context.Context) ([]string, error) { return nil, nil },
		StoreACLs: func(add, remove []acl.Rule, ledger []catalog.Entry) error {
			s.here.Change(add, remove)
			s.topicsSeen = append(s.topicsSeen, len(f.catalog.Imports()))
			return f.catalog.SetEntries(catalog.TableCopiedAccess, ledger)
		},
	}
	f.manager.opts.Access = f.access // The manager has no copy yet, so nothing reads it.
	f.source.ControlKey(kmsg.DescribeACLs.Int16(), func(req kmsg.Request) (kmsg.Response, error, bool) {
		f.source.KeepControl()
		var slow bool
		if f.with(func() { slow = s.slow != nil && s.slow() }); slow {
			f.source.SleepControl(func() { <-time.After(3 * lateAfter) })
		}
		resp := req.ResponseKind().(*kmsg.DescribeACLsResponse)
		f.with(func() {
			resp.ErrorCode = s.code
			for _, r := range s.there {
				resp.Resources = append(resp.Resources, kmsg.DescribeACLsResponseResource{
					ResourceType: r.Resource, ResourceName: r.Name, ResourcePatternType: r.Pattern,
					ACLs: []kmsg.DescribeACLsResponseResourceACL{{Principal: r.Principal, Host: r.Host, Operation: r.Operation, PermissionType: r.Permission}},
				})
			}
		})
		return resp, nil, true
	})
	return s
}

// onMail returns a rule for reading the topics that start with "mail".
func onMail(user string, permission kmsg.ACLPermissionType) acl.Rule {
	return acl.Rule{Resource: kmsg.ACLResourceTypeTopic, Pattern: kmsg.ACLResourcePatternTypePrefixed, Name: "mail",
		Principal: acl.UserType + user, Host: acl.AnyHost, Operation: kmsg.ACLOperationRead, Permission: permission}
}

func (s *secured) compare(scope accessScope) accessReport {
	ctx, cancel := context.WithCancel(s.Context())
	defer cancel()
	l, err := s.manager.connect(ctx, s.manager.sources()[s.manager.copies()[0].Source])
	s.must(err)
	scope.topics = []string{"mail"}
	r, err := s.manager.compareAccess(ctx, l, scope)
	s.must(err)
	return r
}

// severities compares the access to the topic mail, and returns the severities of the differences in ACLs.
func (s *secured) severities(scope accessScope) string {
	var all []migrate.Severity
	for _, d := range s.compare(scope).differences {
		if d.Kind == migrate.OfAccess {
			all = append(all, d.Severity)
		}
	}
	slices.Sort(all)
	return fmt.Sprint(all)
}

func TestRevokedAccessIsNotRestored(t *testing.T) {
	run(t, func(f *fixture) {
		grant := onMail("a", kmsg.ACLPermissionTypeAllow)
		s := secure(f, grant)
		f.do(migrate.Start, "mail")
		f.equal("[0] true", s.topicsSeen, s.here.Has(grant)) // The rule precedes the records that it protects.
		s.here.Change(nil, []acl.Rule{grant})
		f.do(migrate.Finish, "mail")
		f.do(migrate.Forget, "mail")
		f.do(migrate.Start, "mail2")
		f.do(migrate.Finish, "mail2")
		f.equal("false", s.here.Has(grant))
	})
}

func TestWideningNeedsConsent(t *testing.T) {
	run(t, func(f *fixture) {
		grant, deny := onMail("*", kmsg.ACLPermissionTypeAllow), onMail("b", kmsg.ACLPermissionTypeDeny)
		s := secure(f, deny)
		f.do(migrate.Start, "mail")
		f.with(func() { s.there = []acl.Rule{grant} })
		step := func(scope accessScope, want string) {
			f.Helper()
			f.equal(want, fmt.Sprintf("%s %v %v", s.severities(scope), s.here.Has(grant), s.here.Has(deny)))
		}
		step(accessScope{step: beforeFinish, accepted: true}, "[blocking pending] false true")
		step(accessScope{step: atFinish, accepted: true, selection: migrate.Selection{NoACLs: true}}, "[note] false true")
		step(accessScope{step: atFinish}, "[blocking] true true")
		step(accessScope{step: atFinish, accepted: true}, "[blocking] true false")
		step(accessScope{step: beforeFinish}, "[] true false")
		for failure, want := range map[*kerr.Error]string{
			kerr.ClusterAuthorizationFailed: "[blocking]", kerr.UnknownServerError: "[blocking]", kerr.SecurityDisabled: "[note]",
		} {
			f.with(func() { s.there, s.code = nil, failure.Code })
			step(accessScope{step: atFinish, accepted: true}, want+" true false")
		}
	})
}

func TestLaterWaveNeedsItsGroupRule(t *testing.T) {
	run(t, func(f *fixture) {
		read := onMail("app", kmsg.ACLPermissionTypeAllow)
		anyGroup := read
		anyGroup.Resource, anyGroup.Pattern, anyGroup.Name = kmsg.ACLResourceTypeGroup, kmsg.ACLResourcePatternTypeLiteral, acl.AnyName
		s := secure(f, read, anyGroup)
		f.manager.opts.Access.Groups = func(context.Context) ([]string, error) { return []string{"registry"}, nil }
		f.commit("g", "mail", 1)
		f.do(migrate.Start, "other")
		f.do(migrate.Finish, "other")
		f.do(migrate.Start, "mail")
		f.has(f.do(migrate.Status).Differences, "loses its access")
		f.has(f.send(f.request(migrate.Finish, "mail"), time.Minute).Error, "[access]", "--group '*'", "nothing was opened")
		own := anyGroup
		own.Name = "g"
		s.here.Change([]acl.Rule{own}, nil)
		f.succeed(f.request(migrate.Finish, "mail"), time.Minute)
		f.equal("[finished finished] false", f.states(), s.here.Has(anyGroup))
	})
}

func TestCopyOfAnEarlierVersionRestoresNoAccess(t *testing.T) {
	run(t, func(f *fixture) {
		s, grant := secure(f), onMail("a", kmsg.ACLPermissionTypeAllow)
		f.do(migrate.Start, "mail")
		f.must(f.manager.update(f.manager.copies(), func(c *topicCopy) { c.AccessTracked = false }))
		f.with(func() { s.there = []acl.Rule{grant} })
		f.do(migrate.Finish, "mail")
		f.equal("[finished] false", f.states(), s.here.Has(grant))
	})
}

func TestTopicWithoutRulesIsNotOpened(t *testing.T) {
	const key = "allow.everyone.if.no.acl.found"
	for name, c := range map[string]struct {
		configs []kmsg.DescribeConfigsResponseResourceConfig
		code    int16
		want    string
	}{
		"unset":  {want: "[access mail]"},
		"false":  {configs: []kmsg.DescribeConfigsResponseResourceConfig{{Name: key, Value: new("false")}}, want: "[access mail]"},
		"true":   {configs: []kmsg.DescribeConfigsResponseResourceConfig{{Name: key, Value: new("true")}}, want: "[]"},
		"hidden": {configs: []kmsg.DescribeConfigsResponseResourceConfig{{Name: key, IsSensitive: true}}, want: "[]"},
		"denied": {code: kerr.ClusterAuthorizationFailed.Code, want: "[]"},
		"failed": {code: kerr.UnknownServerError.Code, want: "[access *]"},
	} {
		t.Run(name, func(t *testing.T) {
			run(t, func(f *fixture) {
				secure(f)
				f.manager.opts.Access.ACLs = acl.NewAuthorizer(acl.Options{AllowIfNoRule: true}, nil)
				f.source.ControlKey(kmsg.DescribeConfigs.Int16(), func(req kmsg.Request) (kmsg.Response, error, bool) {
					f.source.KeepControl()
					resp := req.ResponseKind().(*kmsg.DescribeConfigsResponse)
					resp.Resources = []kmsg.DescribeConfigsResponseResource{{ErrorCode: c.code, Configs: c.configs}}
					return resp, nil, req.(*kmsg.DescribeConfigsRequest).Resources[0].ResourceType == kmsg.ConfigResourceTypeBroker
				})
				f.equal(c.want, blocking(f.do(migrate.Check, "mail")))
			})
		})
	}
}

func TestComparisonPredictsTheChangesOfFinish(t *testing.T) {
	run(t, func(f *fixture) {
		old, added := onMail("a", kmsg.ACLPermissionTypeAllow), onMail("b", kmsg.ACLPermissionTypeAllow)
		s := secure(f, old)
		f.do(migrate.Start, "mail")
		f.with(func() { s.there = []acl.Rule{added} })
		f.has(s.compare(accessScope{step: beforeFinish}).differences, "finish adds the rule", "so finish removes it")
	})
}
