package cli

import (
	"errors"
	"io"
)

// incompleteMark is the last element of a JSON list that lacks entries, because a pipeline does not see the exit code.
type incompleteMark struct {
	Incomplete bool   `json:"incomplete"`
	Error      string `json:"error"`
}

// printListJSON prints a list, and returns missing, which is nil or the reason why the list is incomplete.
func printListJSON[T any](w io.Writer, list []T, missing error) error {
	all := make([]any, len(list), len(list)+1)
	for i := range list {
		all[i] = &list[i]
	}
	if missing != nil {
		all = append(all, incompleteMark{true, missing.Error()})
	}
	return errors.Join(printJSON(w, all), missing)
}

// printListTable is like printListJSON, for a table. It prints no empty table for an incomplete list.
func printListTable(w io.Writer, heading []string, rows [][]string, missing error) error {
	if missing != nil && len(rows) == 0 {
		return missing
	}
	return errors.Join(table(w, heading, rows), missing)
}
