// Package base groups the packages that all layers share, such as the file system, metrics and the formatting of
// numbers.
//
// This is the lowest layer. It imports no other.
package base
