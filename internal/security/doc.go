// Package security groups the packages that decide who a client is, what it may do, and at which rate.
//
// This layer may import only base.
package security
