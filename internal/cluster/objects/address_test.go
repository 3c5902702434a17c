package objects

import (
	"cmp"
	"errors"
	"io"
	"net/http"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
)

// hosts is a transport that records where requests go. No request leaves the process.
type hosts struct {
	seen    []string
	respond func(r *http.Request) (status int, header http.Header) // status 0 simulates an unreachable host
}

func (h *hosts) RoundTrip(r *http.Request) (*http.Response, error) {
	region := strings.Split(r.Header.Get("Authorization"), "/")[2]
	h.seen = append(h.seen, r.URL.Host+r.URL.Path+" "+region)
	status, header := http.StatusOK, http.Header{"Etag": {"1"}}
	if h.respond != nil {
		status, header = h.respond(r)
	}
	if status == 0 {
		return nil, errors.New("network is unreachable")
	}
	return &http.Response{StatusCode: status, Header: header, Body: io.NopCloser(strings.NewReader(""))}, nil
}

func TestAddresses(t *testing.T) {
	const region, endpoint = "AWS_REGION", "AWS_ENDPOINT_URL"
	for _, c := range []struct {
		bucket    string
		variables []string
		want      string
	}{
		{"", []string{region, "eu-west-1"}, "orders.s3.eu-west-1.amazonaws.com/a eu-west-1"},
		{"", []string{region, "cn-north-1"}, "orders.s3.cn-north-1.amazonaws.com.cn/a cn-north-1"},
		{"", []string{region, "us-gov-west-1", "AWS_USE_FIPS_ENDPOINT", "true"}, "orders.s3-fips.us-gov-west-1.amazonaws.com/a us-gov-west-1"},
		{"", []string{region, "eu-west-1", "AWS_USE_DUALSTACK_ENDPOINT", "true"}, "orders.s3.dualstack.eu-west-1.amazonaws.com/a eu-west-1"},
		{"a.b", []string{region, "eu-west-1"}, "s3.eu-west-1.amazonaws.com/a.b/a eu-west-1"},
		{"", []string{region, "eu-west-1", endpoint, "https://s3.amazonaws.com"}, "orders.s3.eu-west-1.amazonaws.com/a eu-west-1"},
		{"", []string{endpoint, "https://s3.eu-west-1.amazonaws.com:443"}, "orders.s3.eu-west-1.amazonaws.com/a eu-west-1"},
		{"", []string{endpoint, "https://s3-eu-west-1.amazonaws.com"}, "orders.s3.eu-west-1.amazonaws.com/a eu-west-1"},
		{"", []string{endpoint, "https://s3.dualstack.eu-west-1.amazonaws.com"}, "orders.s3.dualstack.eu-west-1.amazonaws.com/a eu-west-1"},
		{"", []string{endpoint, "https://s3-fips.us-east-2.amazonaws.com"}, "orders.s3-fips.us-east-2.amazonaws.com/a us-east-2"},
		{"", []string{endpoint, "https://bucket.vpce-1a.s3.eu-west-1.vpce.amazonaws.com"}, "orders.bucket.vpce-1a.s3.eu-west-1.vpce.amazonaws.com/a eu-west-1"},
		{"", []string{endpoint, "https://s3-1.eu-west-1.elb.amazonaws.com"}, "s3-1.eu-west-1.elb.amazonaws.com/orders/a us-east-1"},
		{"", []string{endpoint, "https://store.example.com", region, "auto"}, "store.example.com/orders/a auto"},
	} {
		setAWS(t, c.variables...)
		s, h := mustS3(t, "s3://"+cmp.Or(c.bucket, "orders")), &hosts{}
		s.transport = h
		if err := s.Put(t.Context(), "a", nil); err != nil || !slices.Equal(h.seen, []string{c.want}) {
			t.Errorf("%q: %q, %v, want %s", c.variables, h.seen, err, c.want)
		}
	}
}

// TestFindsAddress checks that the region is discovered if none is set, and that the dual-stack host name is used only
// if the IPv4-only one has never responded.
func TestFindsAddress(t *testing.T) {
	const plain, dual = "orders.s3.us-east-1.amazonaws.com/a us-east-1", "orders.s3.dualstack.us-east-1.amazonaws.com/a us-east-1"
	const far = "orders.s3.eu-west-1.amazonaws.com/a eu-west-1"
	setAWS(t)
	for name, c := range map[string]struct {
		statuses []int
		want     []string
	}{
		"other region":           {[]int{301, 200, 200}, []string{plain, far, far}},
		"no IPv4":                {[]int{0, 200, 200}, []string{plain, dual, dual}},
		"network comes up late":  {[]int{0, 0, 200, 200}, []string{plain, dual, plain, plain}},
		"network fails later on": {[]int{200, 0, 200}, []string{plain, plain, plain}},
	} {
		synctest.Test(t, func(t *testing.T) {
			s, h := mustS3(t, "s3://orders"), &hosts{}
			h.respond = func(*http.Request) (int, http.Header) {
				return c.statuses[len(h.seen)-1], http.Header{"Etag": {"1"}, "X-Amz-Bucket-Region": {"eu-west-1"}}
			}
			s.transport = h
			err := errors.Join(Retrying(s).Put(t.Context(), "a", nil), Retrying(s).Put(t.Context(), "a", nil))
			if err != nil || !slices.Equal(h.seen, c.want) {
				t.Errorf("%s: %q, %v", name, h.seen, err)
			}
		})
	}
}
