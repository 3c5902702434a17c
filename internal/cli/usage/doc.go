// Package usage checks the arguments of a command, and suggests the command, flag or key that was probably meant.
// It also assigns flags to the groups of the help.
package usage
