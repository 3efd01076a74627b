// Package security turns a broker's configuration into its TLS keys, SASL mechanisms, delegation tokens and authorizer,
// and keeps them up to date. The protocols themselves are in internal/auth, which knows nothing about configuration or
// cluster metadata.
package security
