package console

import (
	"html/template"
	"time"
)

// The server and all URLs use UTC. The script converts <time> elements and datetime-local fields to and from the
// viewer's time zone, because the browser has the rules for daylight saving time and the binary does not.

// moment returns a <time> element, which the script shows in the viewer's time zone.
func moment(t time.Time) template.HTML {
	return template.HTML(`<time datetime="` + t.UTC().Format("2006-01-02T15:04:05.000Z") + `">` + clock(t) + `</time>`)
}

// TimeValue returns a parameter as the value of a datetime-local field, in UTC, or "" if it is not a time.
func (p *page) TimeValue(key string) string {
	t, err := p.request.timeField(key)
	if err != nil {
		return ""
	}
	return t.UTC().Format("2006-01-02T15:04:05.999")
}
