package registry

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"math"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"unicode/utf8"

	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/base/userfile"
	"ottla/internal/protocol/batch"
	"ottla/internal/protocol/schemacall"
	"ottla/internal/schema"
	"ottla/internal/security/acl"
)

// Permissions reports whether the sender of a request may perform an operation. A denial is logged unless quiet is set.
type Permissions func(op kmsg.ACLOperation, resource kmsg.ACLResourceType, name string, quiet bool) bool

// Result is the outcome of a request.
type Result struct {
	*schemacall.Response
	// Proven is set if the response is right even if this broker no longer leads the partition. Otherwise the caller
	// must confirm that it still does, before it sends the response.
	Proven bool
	// Repeat, if set, is the reason why the request has had no effect, and may succeed if it is routed again.
	Repeat error
}

// call is one request.
type call struct {
	*Registry
	ctx      context.Context
	index    *index // the result of the last call of follow
	readOnly string // see LogState
	copying  bool   // likewise
	rewind   Rewind // likewise; set by lock
	may      Permissions
	query    url.Values
	body     []byte
	subject  string // from the path; empty for a global setting
	argument string // the path's version, id or GUID
	proven   bool
	readable map[reference]bool // the results of mayRead
	// slots counts the slots that the request has; with any, it may hold large schemas. leave releases that of admit.
	slots int
	leave func()
}

type route struct {
	method, path string // in the path, S stands for a subject, and N for another argument
	// needs is the operation on the subject's topic. Without a subject, a change needs ALTER on the cluster. If it
	// is 0, the handler checks the permissions.
	needs  kmsg.ACLOperation
	handle func(*call) (any, error) // returns a value for JSON, or the body as []byte
}

const (
	opDescribe        = kmsg.ACLOperationDescribe
	opDescribeConfigs = kmsg.ACLOperationDescribeConfigs
	opWrite           = kmsg.ACLOperationWrite
	opDelete          = kmsg.ACLOperationDelete
	opAlterConfigs    = kmsg.ACLOperationAlterConfigs
)

func constant(text string) func(*call) (any, error) {
	return func(c *call) (any, error) {
		c.proven = true
		return []byte(text), nil
	}
}

var routes = []route{
	{"GET", "schemas/ids/N", 0, (*call).schemaByID},
	{"GET", "schemas/ids/N/schema", 0, (*call).textByID},
	{"GET", "schemas/ids/N/subjects", 0, (*call).subjectsByID},
	{"GET", "schemas/ids/N/versions", 0, (*call).versionsByID},
	{"GET", "schemas/guids/N", 0, (*call).schemaByGUID},
	{"GET", "schemas/types", 0, constant(`["AVRO","JSON","PROTOBUF"]`)},
	{"GET", "schemas", 0, (*call).listSchemas},
	{"GET", "subjects", 0, (*call).listSubjects},
	{"POST", "subjects/S", 0, (*call).lookUp},
	{"DELETE", "subjects/S", opDelete, (*call).deleteSubject},
	{"GET", "subjects/S/versions", opDescribe, (*call).listVersions},
	{"POST", "subjects/S/versions", opWrite, (*call).register},
	{"GET", "subjects/S/versions/N", 0, (*call).schemaByVersion},
	{"DELETE", "subjects/S/versions/N", opDelete, (*call).deleteVersion},
	{"GET", "subjects/S/versions/N/schema", 0, (*call).textByVersion},
	{"GET", "subjects/S/versions/N/referencedby", opDescribe, (*call).referencedBy},
	{"POST", "compatibility/subjects/S/versions", opDescribe, (*call).checkCompatibility},
	{"POST", "compatibility/subjects/S/versions/N", opDescribe, (*call).checkCompatibility},
	{"GET", "config", 0, (*call).getConfig},
	{"PUT", "config", opAlterConfigs, (*call).putConfig},
	{"DELETE", "config", opAlterConfigs, (*call).deleteConfig},
	{"GET", "config/S", opDescribeConfigs, (*call).getConfig},
	{"PUT", "config/S", opAlterConfigs, (*call).putConfig},
	{"DELETE", "config/S", opAlterConfigs, (*call).deleteConfig},
	{"GET", "mode", 0, (*call).getMode},
	{"PUT", "mode", opAlterConfigs, (*call).putMode},
	{"DELETE", "mode", opAlterConfigs, (*call).deleteMode},
	{"GET", "mode/S", opDescribeConfigs, (*call).getMode},
	{"PUT", "mode/S", opAlterConfigs, (*call).putMode},
	{"DELETE", "mode/S", opAlterConfigs, (*call).deleteMode},
	{"GET", "contexts", 0, constant(`["."]`)},
	{"GET", "v1/metadata/id", 0, (*call).describeCluster},
	{"GET", "", 0, constant(`{}`)},
}

func (c *call) describeCluster() (any, error) {
	return map[string]any{
		"scope": map[string]any{"path": []string{}, "clusters": map[string]string{"kafka-cluster": c.clusterID}},
	}, nil
}

// otherFeatures names the parts of Confluent's API that are missing, by a segment of their paths.
var otherFeatures = map[string]string{
	"contexts":     "contexts",
	"exporters":    "exporters",
	"dek-registry": "encryption",
	"metadata":     "lookups by metadata",
	"tags":         "tags",
}

// Changes reports whether a request may change the registry.
func Changes(req *schemacall.Request) bool {
	to, err := new(call).route(req)
	return err == nil && slices.Contains([]kmsg.ACLOperation{opWrite, opDelete, opAlterConfigs}, to.needs)
}

// route finds the route of a request, and sets the arguments of c.
func (c *call) route(req *schemacall.Request) (*route, error) {
	segments := strings.Split(strings.Trim(req.Path, "/"), "/")
	err := fail(codeNoRoute, "HTTP 404 Not Found: the schema registry has no such path.")
	for i := range routes {
		to := &routes[i]
		if !c.match(to.path, segments) {
			continue
		}
		if to.method == req.Method || (to.method == http.MethodGet && req.Method == http.MethodHead) {
			return to, c.decodeArguments(strings.Contains(to.path, "S"), req.Query)
		}
		err = fail(codeWrongMethod, "HTTP 405 Method Not Allowed") // A later route may have the path with this method.
	}
	feature := otherFeatures[segments[0]]
	if segments[0] == "subjects" && len(segments) > 2 {
		feature = otherFeatures[segments[len(segments)-1]]
	}
	if feature != "" {
		return nil, unsupported(feature)
	}
	return nil, err
}

func (c *call) match(pattern string, segments []string) bool {
	c.subject = ""
	c.argument = ""
	for want := range strings.SplitSeq(pattern, "/") {
		switch {
		case len(segments) == 0:
			return false
		case want == "S":
			c.subject = segments[0]
		case want == "N":
			c.argument = segments[0]
		case want != segments[0]:
			return false
		}
		segments = segments[1:]
	}
	return len(segments) == 0
}

func (c *call) decodeArguments(hasSubject bool, query string) (err error) {
	if c.query, err = url.ParseQuery(query); err != nil {
		return fail(codeBadRequest, "The query is invalid: %v.", err)
	}
	if c.subject, err = url.PathUnescape(c.subject); err != nil {
		return fail(codeBadRequest, "The path is invalid: %v.", err)
	}
	if c.subject, err = unqualified(c.subject); err != nil {
		return err
	}
	if hasSubject && c.subject == "" {
		return fail(codeInvalidSubject, "The subject is empty.")
	}
	_, err = unqualified(c.query.Get("subject")) // It selects the context of an id.
	return err
}

// unqualified removes the default context from a subject, and rejects any other.
func unqualified(subject string) (string, error) {
	subject = strings.TrimPrefix(subject, ":.:")
	if inOtherContext(subject) {
		return "", unsupported("contexts")
	}
	return subject, nil
}

// Serve handles a request within a bounded time.
func (r *Registry) Serve(ctx context.Context, req *schemacall.Request, may Permissions) Result {
	ctx, cancel := context.WithTimeout(ctx, serveTimeMax)
	defer cancel()
	c := &call{Registry: r, ctx: ctx, may: may, body: req.Body, leave: func() {}}
	defer func() { c.leave() }()
	value, err := c.serve(req)
	if errors.Is(err, ErrRepeat) || errors.Is(err, errLoading) {
		return Result{Response: Failure(err), Repeat: err}
	} else if err != nil {
		return Result{Response: Failure(err)}
	}
	body, isText := value.([]byte)
	if !isText {
		body = encode(value)
	}
	return Result{Response: &schemacall.Response{Status: http.StatusOK, Body: body}, Proven: c.proven}
}

func (c *call) serve(req *schemacall.Request) (any, error) {
	to, err := c.route(req)
	if err != nil {
		return nil, err
	}
	if len(req.Body) > BodyBytesMax {
		return nil, errBodyTooLarge
	}
	// This precedes the load of the topic, so that a denied request causes no work.
	if err := c.authorize(to); err != nil {
		return nil, err
	}
	var state LogState
	c.index, state, err = c.follow(c.ctx, false)
	if err != nil {
		return nil, err
	}
	c.copying = state.Copying
	c.settleIDs(state.ReadOnly == "" && c.index.isWhole())
	if err := c.admit(len(c.body)); err != nil {
		return nil, err
	}
	return to.handle(c)
}

// authorize returns an error unless the sender has the permission that a route needs.
func (c *call) authorize(to *route) error {
	if to.needs == 0 { // The route is open to all, or its handler checks the permissions.
		return nil
	}
	if to.needs == opDescribeConfigs && c.sees(c.subject) { // DESCRIBE is enough to read the settings of a subject.
		return nil
	}
	if c.subject != "" {
		return c.require(to.needs, c.subject)
	}
	return c.requireCluster("Global settings need")
}

// topicOf returns the topic whose ACLs apply to a subject.
func topicOf(subject string) string {
	if topic, found := strings.CutSuffix(subject, "-value"); found {
		return cmp.Or(topic, subject)
	}
	return cmp.Or(strings.TrimSuffix(subject, "-key"), subject)
}

func (c *call) sees(subject string) bool {
	return c.may(opDescribe, kmsg.ACLResourceTypeTopic, topicOf(subject), true)
}

func (c *call) require(op kmsg.ACLOperation, subject string) error {
	if !c.may(op, kmsg.ACLResourceTypeTopic, topicOf(subject), false) {
		return fail(codeForbidden, "The subject '%s' needs the permission %s on the topic '%s'.",
			subject, acl.OperationName(op), topicOf(subject))
	}
	return nil
}

func (c *call) requireCluster(what string) error {
	if !c.may(kmsg.ACLOperationAlter, kmsg.ACLResourceTypeCluster, acl.ClusterName, false) {
		return fail(codeForbidden, "%s the permission ALTER on the cluster.", what)
	}
	return nil
}

// lock makes c the only writer, and brings its index to the end of the log.
func (c *call) lock() (unlock func(), err error) {
	if unlock, err = c.take(c.writing, "busy with other changes"); err != nil {
		return nil, err
	}
	var state LogState
	if c.index, state, err = c.follow(c.ctx, true); err != nil {
		unlock()
		return nil, err
	}
	c.readOnly = cmp.Or(state.ReadOnly, c.index.unreadReason())
	c.rewind = state.Rewind
	return unlock, nil
}

func (c *call) checkLogWritable() error {
	if c.readOnly != "" {
		return fail(codeNotPermitted, "The schema registry is read-only: %s.", c.readOnly)
	}
	return nil
}

// write appends records. The caller must hold the lock.
func (c *call) write(records ...batch.Record) error {
	if err := c.checkLogWritable(); err != nil {
		return err
	}
	err := c.log.Append(c.ctx, records)
	c.proven = err == nil
	if c.proven {
		// The next request may come after compaction has removed a tombstone. The change is durable even if this fails.
		_, _, _ = c.follow(c.ctx, false)
	}
	return err
}

func (c *call) flag(name string) bool { return strings.EqualFold(c.query.Get(name), "true") }

// scope returns the versions that the parameters select.
func (c *call) scope() scope {
	only := c.flag("deletedOnly")
	return scope{live: !only, deleted: only || c.flag("deleted")}
}

func (c *call) decodeBody(into any) error {
	body := bytes.TrimPrefix(c.body, []byte("\ufeff")) // curl sends the byte order mark of a file from Windows.
	if schema.CheckJSON(string(body)) != nil {
		return fail(codeTooLarge, "The body of the request has too many values, or nests them too deeply.")
	}
	// encoding/json would replace invalid characters, and a default would then go garbled into records.
	if !utf8.Valid(body) {
		return fail(codeBadRequest, "The body of the request is not valid UTF-8. If it comes from a file, save that in UTF-8.")
	}
	if err := cmp.Or(json.Unmarshal(body, into), userfile.CheckSurrogates(body)); err != nil {
		return fail(codeBadRequest, "The body of the request is invalid: %.300v.", err)
	}
	return nil
}

// versionNumber returns the version in the path, which may be latest.
func (c *call) versionNumber() (int32, error) {
	number, err := strconv.ParseInt(c.argument, 10, 32)
	if strings.EqualFold(c.argument, "latest") {
		return latest, nil
	} else if err != nil || (number < 1 && number != latest) {
		return 0, fail(codeInvalidVersion, `The version %.50q is invalid: use a number from 1 to %d, or "latest".`,
			c.argument, math.MaxInt32)
	}
	return int32(number), nil
}

// page returns the items that the parameters offset and limit select. The result is never nil, which would be null.
func page[T any](c *call, items []T) ([]T, error) {
	offset, badOffset := strconv.Atoi(cmp.Or(c.query.Get("offset"), "0"))
	limit, badLimit := strconv.Atoi(cmp.Or(c.query.Get("limit"), "-1"))
	if badOffset != nil || badLimit != nil {
		return nil, fail(codeBadRequest, "The parameters offset and limit must be whole numbers.")
	}
	items = items[min(max(offset, 0), len(items)):]
	if limit > 0 {
		items = items[:min(limit, len(items))]
	}
	return append([]T{}, items...), nil
}
