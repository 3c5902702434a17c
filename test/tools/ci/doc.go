// Package ci tests .ci/run in a temporary repository, with a make that only records its targets.
package ci
