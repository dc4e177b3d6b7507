// Package config loads and validates jacod.yaml, the settings that are specific to one machine.
package config
