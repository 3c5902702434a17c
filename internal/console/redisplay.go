package console

import (
	"bytes"
	"net/http"
	"net/url"
	"path"
	"slices"
	"strings"

	"golang.org/x/net/html"
	"golang.org/x/net/html/atom"
)

// When a form is rejected, the console shows the form's page again, with the user's input and the reason. A form needs
// no code for that. Its handler returns the error, and its action extends the path of its page and has the query that
// the page needs, as /topic/grow?name=orders does for /topic?name=orders.

// formPage returns the route and the path of the page that holds the form with the given action. The pages of records
// keep their forms themselves, and are never returned, so that a rejected change reads no records.
func formPage(action string) (page route, at string, found bool) {
	if strings.HasPrefix(action, "/message") {
		return route{}, "", false
	}
	if action == investigatePath {
		action = "/producers"
	}
	all := routes()
	for ; ; action = path.Dir(action) {
		for _, at := range []string{action, action + "s"} { // The form /acl/delete is on the page /acls.
			i := slices.IndexFunc(all, func(r route) bool { return strings.TrimSuffix(r.pattern, "{$}") == "GET "+at })
			if i >= 0 {
				return all[i], at, true
			}
		}
	}
}

// keepingForm returns err. If that rejects a form, it first sets r.formAgain, unless the form's page fails to load.
func (r *request) keepingForm(err error) error {
	if err == nil || r.Method != http.MethodPost || r.topSent || r.ctx.Err() != nil {
		return err
	}
	to, at, found := formPage(strings.TrimPrefix(r.URL.Path, r.console.options.Root))
	if !found {
		return err
	}
	reason := r.explain(err).text
	// The form's page is rendered into a buffer by its own GET handler, with the same user and connection.
	out := &pageBuffer{header: http.Header{}}
	get := r.Clone(r.ctx)
	get.Method = http.MethodGet
	get.URL.Path = r.console.options.Root + at
	get.Body = http.NoBody
	get.Form = nil
	get.PostForm = url.Values{}
	again := &request{
		Request: get,
		writer:  out,
		console: r.console,
		ctx:     r.ctx,
		session: r.session,
		user:    r.user,
		cluster: r.cluster,
	}
	again.access.needs = to.needs
	again.address = r.link(at, r.URL.Query())
	if to.handle(again) != nil || out.status != http.StatusOK {
		return err
	}
	action := r.link(strings.TrimPrefix(r.URL.Path, r.console.options.Root), r.URL.Query())
	r.formAgain = restoreForm(out.Bytes(), action, r.PostForm, reason)
	return err
}

// pageBuffer is an http.ResponseWriter that keeps the response.
type pageBuffer struct {
	bytes.Buffer
	header http.Header
	status int
}

// Header implements http.ResponseWriter.
func (b *pageBuffer) Header() http.Header { return b.header }

// WriteHeader implements http.ResponseWriter.
func (b *pageBuffer) WriteHeader(status int) { b.status = status }

// restoreForm returns page with the submitted fields in the form that has the given action, and the reason above it.
// If the page no longer offers that form, the reason follows the title. It returns nil if page is not a page.
func restoreForm(page []byte, action string, fields url.Values, reason string) []byte {
	root, err := html.Parse(bytes.NewReader(page))
	if err != nil {
		return nil
	}
	note := &html.Node{
		Type: html.ElementNode,
		Data: "p",
		Attr: []html.Attribute{
			{Key: "id", Val: "problem"}, {Key: "class", Val: "note bad"}, {Key: "role", Val: "alert"},
		},
	}
	note.AppendChild(&html.Node{Type: html.TextNode, Data: reason})
	form := submittedForm(root, action, fields)
	if form != nil && reveal(form) {
		fillForm(form, fields)
		form.Parent.InsertBefore(note, form)
	} else if titles := elements(root, atom.H1); len(titles) > 0 {
		titles[0].Parent.InsertBefore(note, titles[0].NextSibling)
	} else {
		return nil
	}
	var out bytes.Buffer
	if html.Render(&out, root) != nil {
		return nil
	}
	return bytes.ToValidUTF8(out.Bytes(), []byte("\ufffd"))
}

// submittedForm returns the form with the given action, or nil. Of several, it returns the one whose hidden fields and
// buttons agree best with the submitted fields.
func submittedForm(root *html.Node, action string, fields url.Values) (best *html.Node) {
	fewest := 0
	for _, form := range elements(root, atom.Form) {
		isTarget := attribute(form, "action") == action
		pressed := false
		differences := 0
		for _, e := range elements(form, atom.Input, atom.Button) {
			name := attribute(e, "name")
			isSent := name == "" || slices.Contains(fields[name], attribute(e, "value"))
			if e.DataAtom == atom.Button {
				isTarget = isTarget || attribute(e, "formaction") == action
				pressed = pressed || isSent
			} else if attribute(e, "type") == "hidden" && !isSent {
				differences++
			}
		}
		if !pressed {
			differences++
		}
		if isTarget && attribute(form, "method") == "post" && (best == nil || differences < fewest) {
			best = form
			fewest = differences
		}
	}
	return best
}

// reveal opens the details around a form. It reports false if the form is in a part of the page that refreshes itself,
// which would erase the reason.
func reveal(form *html.Node) bool {
	for around := range form.Ancestors() {
		if slices.ContainsFunc(around.Attr, func(a html.Attribute) bool { return a.Key == "data-live" }) {
			return false
		}
		if around.DataAtom == atom.Details {
			setFlag(around, "open", true)
		}
	}
	return true
}

// fillForm enters the submitted fields, except for passwords. It focuses the first field, which scrolls to the form.
func fillForm(form *html.Node, fields url.Values) {
	focused := false
	for _, e := range elements(form, atom.Input, atom.Textarea, atom.Select, atom.Button) {
		if attribute(e, "type") == "hidden" {
			continue
		}
		fillField(e, fields[attribute(e, "name")])
		if !focused {
			focused = true
			setFlag(e, "autofocus", true)
			setAttribute(e, "aria-describedby", strings.TrimSpace("problem "+attribute(e, "aria-describedby")))
		}
	}
}

// fillField enters the submitted values of one element of a form.
func fillField(e *html.Node, values []string) {
	kind := attribute(e, "type")
	// A browser submits nothing for an unchecked box, so the lack of a value also has to be entered.
	if kind == "checkbox" || kind == "radio" {
		setFlag(e, "checked", slices.Contains(values, attribute(e, "value")))
		return
	}
	if kind == "password" || e.DataAtom == atom.Button || len(values) == 0 {
		return
	}
	switch e.DataAtom {
	case atom.Select:
		for _, option := range elements(e, atom.Option) {
			setFlag(option, "selected", slices.Contains(values, optionValue(option)))
		}
	case atom.Textarea:
		for e.FirstChild != nil {
			e.RemoveChild(e.FirstChild)
		}
		e.AppendChild(&html.Node{Type: html.TextNode, Data: lineFeeds.Replace(values[0])})
	default:
		setAttribute(e, "value", values[0])
	}
}

func optionValue(option *html.Node) string {
	hasValue := slices.ContainsFunc(option.Attr, func(a html.Attribute) bool { return a.Key == "value" })
	if hasValue || option.FirstChild == nil {
		return attribute(option, "value")
	}
	return strings.TrimSpace(option.FirstChild.Data)
}

// elements returns the elements of the given kinds within n, in the order of the page.
func elements(n *html.Node, kinds ...atom.Atom) (out []*html.Node) {
	for e := range n.Descendants() {
		if e.Type == html.ElementNode && slices.Contains(kinds, e.DataAtom) {
			out = append(out, e)
		}
	}
	return out
}

func attribute(e *html.Node, key string) string {
	for _, a := range e.Attr {
		if a.Key == key {
			return a.Val
		}
	}
	return ""
}

func setAttribute(e *html.Node, key, value string) {
	setFlag(e, key, false)
	e.Attr = append(e.Attr, html.Attribute{Key: key, Val: value})
}

// setFlag adds or removes a boolean attribute.
func setFlag(e *html.Node, key string, on bool) {
	e.Attr = slices.DeleteFunc(e.Attr, func(a html.Attribute) bool { return a.Key == key })
	if on {
		e.Attr = append(e.Attr, html.Attribute{Key: key})
	}
}
