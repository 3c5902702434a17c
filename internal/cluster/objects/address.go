package objects

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/url"
	"regexp"
	"strings"
	"sync"

	"github.com/aws/aws-sdk-go-v2/service/sts"
)

const regionPattern = `[a-z]{2,4}(?:-[a-z]+)+-\d+`

var (
	bucketName = regexp.MustCompile(`^[A-Za-z0-9][A-Za-z0-9._:-]{1,61}[A-Za-z0-9]$`)
	hostLabels = regexp.MustCompile(`^[a-z0-9][a-z0-9.-]*$`)
	regionName = regexp.MustCompile(`^` + regionPattern + `$`)
	// publicHost matches the standard host names of Amazon S3. amazonHost also matches those for FIPS and PrivateLink.
	publicHost = regexp.MustCompile(
		`^s3(\.dualstack)?(?:[.-](?:` + regionPattern + `|external-1))?\.amazonaws\.com(?:\.cn)?$`)
	amazonHost = regexp.MustCompile(
		`(?:^|\.)s3[a-z-]*?(?:\.dualstack)?(?:[.-](` + regionPattern + `))?(?:\.vpce)?\.amazonaws\.com(?:\.cn)?$`)
)

// address is the endpoint that receives the requests for a bucket.
type address struct {
	scheme, host string // the server's URL scheme and host, without the bucket
	virtual      bool   // the bucket is part of the host name, not of the path
	region       string
	dualStack    bool
}

func (a address) String() string { return a.scheme + "://" + a.host }

// addresses tracks the endpoint of a bucket. On AWS, it may have to discover the bucket's region, and whether the
// IPv4-only or the dual-stack host name is reachable.
type addresses struct {
	public    bool // a standard AWS endpoint, whose host name is derived from the region
	fips      bool
	anyRegion bool // no region is configured, so the bucket's region is discovered
	mu        struct {
		sync.Mutex
		current address
		settled bool // whether the choice between the IPv4-only and the dual-stack host name is final
	}
}

func newAddresses(s awsSettings, bucket string) (*addresses, error) {
	at, err := url.Parse(cmp.Or(s.endpoint, "https://s3.amazonaws.com"))
	if err != nil || !isHTTPWithoutUser(at) || at.Host == "" || strings.Trim(at.Path, "/") != "" {
		shown := s.endpoint[strings.LastIndexByte(s.endpoint, '@')+1:] // omit the user info, which may hold a password
		return nil, fmt.Errorf("the endpoint %q is not a URL like https://HOST:PORT; correct AWS_ENDPOINT_URL, or endpoint_url in the AWS profile", shown)
	}
	// Omit a default port, because proxies drop it from the Host header, which is signed.
	host := strings.TrimSuffix(at.Host, map[string]string{"http": ":80", "https": ":443"}[at.Scheme])
	now := address{scheme: at.Scheme, host: host, region: s.region}
	a := &addresses{fips: s.fips}
	if amazon := amazonHost.FindStringSubmatch(host); amazon != nil {
		now.region = cmp.Or(now.region, amazon[1])
		// Put the bucket in the host name if possible. With HTTPS, the bucket's name must have no dot, or Amazon's
		// wildcard certificate would not match.
		now.virtual = hostLabels.MatchString(bucket) && (at.Scheme == "http" || !strings.Contains(bucket, "."))
	}
	if s.addressing == "path" || s.addressing == "virtual" {
		now.virtual = s.addressing == "virtual"
	}
	now.region = cmp.Or(now.region, defaultRegion)
	if public := publicHost.FindStringSubmatch(host); public != nil {
		a.public = true
		a.anyRegion = s.region == ""
		now.dualStack = s.dualStack || public[1] != ""
		if now, err = a.withHost(now); err != nil {
			return nil, err
		}
	}
	a.mu.current = now
	a.mu.settled = now.dualStack || !a.public
	return a, nil
}

// withHost returns the address with Amazon's S3 host name for its region. All services of a region share a domain, so
// it is taken from the SDK's endpoint table for STS.
func (a *addresses) withHost(at address) (address, error) {
	if at.region == "aws-global" {
		at.region = defaultRegion
	}
	other, err := sts.NewDefaultEndpointResolverV2().ResolveEndpoint(context.Background(),
		sts.EndpointParameters{Region: &at.region})
	regional, ok := strings.CutPrefix(other.URI.Host, "sts.")
	if err != nil || !ok || !regionName.MatchString(at.region) {
		return at, fmt.Errorf("%q is not an AWS region; correct AWS_REGION, or set AWS_ENDPOINT_URL to use another S3 server", at.region)
	}
	at.host = "s3"
	if a.fips {
		at.host += "-fips"
	}
	if at.dualStack {
		at.host += ".dualstack"
	}
	at.host += "." + regional
	return at, nil
}

func (a *addresses) current() address {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.mu.current
}

// unreachable switches between the IPv4-only and the dual-stack host name, unless one of them has already responded. A
// private subnet may reach only the first, and a host without IPv4 only the second.
func (a *addresses) unreachable(at address) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if !a.mu.settled && at == a.mu.current {
		at.dualStack = !at.dualStack
		a.mu.current, _ = a.withHost(at) // cannot fail, because the region was already validated
	}
}

// errMoved reports that a request must be sent again, to the region of the bucket.
var errMoved = errors.New("the bucket is in another region")

// responded records that an address is reachable. region is the bucket's region as reported by an error response, or
// "". If no region is configured and this one differs, responded switches to it and returns errMoved.
func (a *addresses) responded(at address, region string) error {
	a.mu.Lock()
	defer a.mu.Unlock()
	if !a.mu.settled {
		a.mu.current = at
		a.mu.settled = true
	}
	if !a.anyRegion || region == "" || region == at.region {
		return nil
	}
	at.region = region
	at, err := a.withHost(at)
	if err != nil {
		return err
	}
	a.mu.current = at
	return errMoved
}
