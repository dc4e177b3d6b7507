// Package tests checks repository-wide rules, such as the allowed imports. The suites
// that run against real Docker engines are in its subdirectories.
package tests
