package console

import (
	"cmp"
	"slices"
	"strings"
)

// columns maps the keys of a table's sortable columns to their ascending orders.
type columns[T any] map[string]func(a, b T) int

// by returns the ascending order of a value.
func by[T any, V cmp.Ordered](value func(T) V) func(a, b T) int {
	return func(a, b T) int { return cmp.Compare(value(a), value(b)) }
}

// sortRows sorts all rows of a page's main table by the parameter "sort", or else by fallback. Each is the key of a
// column, after a minus sign for descending order. Equal rows keep their order.
func sortRows[T any](r *request, rows []T, fallback string, table columns[T]) error {
	r.order = cmp.Or(r.get("sort"), fallback)
	if r.order == "" {
		return nil
	}
	key, descending := strings.CutPrefix(r.order, "-")
	compare := table[key]
	switch {
	case compare == nil:
		return invalid("This table cannot be sorted by %.50q.", key)
	case descending:
		sortStable(rows, func(a, b T) int { return compare(b, a) })
	default:
		sortStable(rows, compare)
	}
	return nil
}

// sortStable is like slices.SortStableFunc, which moves each element many times and is too slow for 100,000 large rows.
func sortStable[T any](rows []T, compare func(a, b T) int) {
	if slices.IsSortedFunc(rows, compare) {
		return
	}
	order := make([]int, len(rows)) // the index of the row that belongs at each place
	for i := range order {
		order[i] = i
	}
	slices.SortFunc(order, func(i, k int) int { return cmp.Or(compare(rows[i], rows[k]), i-k) })
	for first := range order { // rotate each cycle of the permutation
		row := rows[first]
		to := first
		for from := order[to]; from != first; from = order[to] {
			rows[to] = rows[from]
			order[to] = to
			to = from
		}
		rows[to] = row
		order[to] = to
	}
}

// sortsBy reports whether the parameter "sort" is one of the keys, in either direction.
func (r *request) sortsBy(keys ...string) bool {
	return slices.Contains(keys, strings.TrimPrefix(r.get("sort"), "-"))
}

// heading is the data of the template "column".
type heading struct {
	Title, Link string
	Numeric     bool
	Sorted      string // the value of aria-sort, or empty
}

// Column returns the heading of a sortable column. The first click selects order, and the next reverses it. A column
// that starts in descending order is aligned as numbers.
func (p *page) Column(order, title string) heading {
	key, numeric := strings.CutPrefix(order, "-")
	h := heading{Title: title, Numeric: numeric}
	switch p.request.order {
	case key:
		h.Sorted = "ascending"
		order = "-" + key
	case "-" + key:
		h.Sorted = "descending"
		order = key
	}
	h.Link = p.Here(p.Path(), "sort", order, "page", "")
	return h
}
