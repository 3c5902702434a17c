package explain

import "strings"

// ClientSnippet is like Snippet, but takes the name of a client's software, without its version. Libraries that share a
// section can have different APIs, so it prefers a block of code that starts with the comment "# SOFTWARE:".
func ClientSnippet(id, software string) (string, bool) {
	page, _ := Page(id)
	comment := "# " + strings.ToLower(software) + ":"
	_, rest, found := strings.Cut(page, "```\n"+comment)
	if !found {
		return Snippet(id, Library(software))
	}
	code, _, _ := strings.Cut(rest, "\n```")
	return comment + code, true
}
