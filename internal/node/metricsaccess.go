package node

import (
	"net/http"

	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/console"
	"ottla/internal/security/acl"
)

// metricsPage returns the handler of /metrics. With metrics.names.authorize, only a reader with DESCRIBE on the cluster
// gets the series that have names.
func (n *Node) metricsPage() http.Handler {
	whole := n.scraped(n.metrics.Handler())
	if !n.config.Bool("metrics.names.authorize") {
		return whole
	}
	n.metrics.AddWithheld()
	withoutNames := n.scraped(n.metrics.HandlerWithoutNames())
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		who, admitted := n.metricsReader(w, r)
		if !admitted {
			return
		}
		if n.mayDescribeCluster(who) {
			whole.ServeHTTP(w, r)
		} else {
			withoutNames.ServeHTTP(w, r)
		}
	})
}

// metricsReader identifies the sender of a request, who has no principal if credentials are needed but missing. For
// wrong credentials it responds with an error and returns false, so that the scrape fails visibly.
func (n *Node) metricsReader(w http.ResponseWriter, r *http.Request) (who acl.Requester, admitted bool) {
	c := credentialsOf(r)
	who.Host = c.from.Addr().Unmap()
	if own, _ := n.config.HTTP(); own.Login { // forUsers has checked the password.
		who.Principal = acl.UserType + c.name
		return who, true
	}
	if n.outdated() != nil { // The other series are needed most while a broker has no controller.
		return who, true
	}
	if n.takesTokens() {
		var err error
		c.token, err = console.LoginToken(r, n.config.Bool("console.behind.tls.proxy"), n.isStrayToken)
		if err != nil {
			http.Error(w, err.Error(), http.StatusForbidden)
			return who, false
		}
	}
	identity, refused := n.consoleIdentity(r.Context(), &c)
	switch {
	case refused == nil:
		who.Principal = identity.Principal
		if c.hasSecret() {
			n.auditWebLogin(&c, httpLogins, who.Principal, nil)
		}
	case c.hasSecret():
		n.loginFailed(&c, httpLogins, refused)
		n.delayRefusal(r.Context(), &c)
		if refused.Temporary {
			http.Error(w, "the broker cannot check credentials now; try again", http.StatusServiceUnavailable)
			return who, false
		}
		w.Header().Set("WWW-Authenticate", `Bearer realm="ottla"`)
		http.Error(w, "the credentials were not accepted; the broker's log has the reason", http.StatusUnauthorized)
		return who, false
	}
	return who, true
}

func (n *Node) mayDescribeCluster(who acl.Requester) bool {
	return who.Principal != "" &&
		n.rules.Allowed(who, kmsg.ACLOperationDescribe, kmsg.ACLResourceTypeCluster, acl.ClusterName)
}
