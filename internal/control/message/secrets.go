package message

import (
	"reflect"
	"slices"
	"sync"

	"github.com/kbroker/kbroker/internal/config"
)

// secrets lists the fields with passwords, tokens and values derived from them.
var secrets = map[string]bool{"SASLAuthBytes": true, "HMAC": true, "Salt": true, "SaltedPassword": true}

// isSecret reports whether a struct's field must not be shown.
func isSecret(in reflect.Value, f field) bool {
	if secrets[f.name] {
		return true
	}
	of := in.Field(f.index)
	if f.name != "Value" || of.Kind() != reflect.Pointer || of.IsNil() {
		return false
	}
	name := in.FieldByName("Name")
	return name.IsValid() && name.Kind() == reflect.String && isSecretSetting(name.String())
}

// isSecretSetting reports whether a config is sensitive. Unknown configs count as sensitive.
func isSecretSetting(name string) bool {
	for _, scope := range []config.Scope{config.Topic, config.Broker, config.Group, config.ClientMetrics} {
		if k, ok := config.Lookup(scope, name); ok {
			return k.Sensitive
		}
	}
	return true
}

// Redact returns m, or a copy of it without secrets. m isn't changed.
func Redact(m Message) (Message, error) {
	if !hasSecrets(reflect.ValueOf(m).Elem()) {
		return m, nil
	}
	c := reflect.New(reflect.TypeOf(m).Elem()).Interface().(Message)
	c.SetVersion(m.GetVersion())
	if err := c.ReadFrom(m.AppendTo(nil)); err != nil {
		return nil, err
	}
	clearSecrets(reflect.ValueOf(c).Elem())
	return c, nil
}

// hasSecrets reports whether a struct or any nested struct contains a secret.
func hasSecrets(v reflect.Value) (found bool) {
	if !mayHaveSecrets(v.Type()) {
		return false
	}
	for _, f := range fieldsOf(v.Type()) {
		if found || isSecret(v, f) {
			return true
		}
		if f.rows {
			each(v.Field(f.index), func(one reflect.Value) { found = found || hasSecrets(one) })
		}
	}
	return found
}

// secretsByType caches mayHaveSecrets by type.
var secretsByType sync.Map

// mayHaveSecrets reports whether a struct type or any nested struct type has a field that can be secret.
func mayHaveSecrets(t reflect.Type) bool {
	if known, ok := secretsByType.Load(t); ok {
		return known.(bool)
	}
	_, named := t.FieldByName("Name")
	found := slices.ContainsFunc(fieldsOf(t), func(f field) bool {
		of := t.Field(f.index).Type
		isNamedValue := named && f.name == "Value" && of.Kind() == reflect.Pointer
		if secrets[f.name] || isNamedValue {
			return true
		}
		return f.rows && mayHaveSecrets(structIn(of))
	})
	secretsByType.Store(t, found)
	return found
}

func clearSecrets(v reflect.Value) {
	for _, f := range fieldsOf(v.Type()) {
		switch of := v.Field(f.index); {
		case isSecret(v, f) && of.Kind() == reflect.Pointer:
			// Use an empty value rather than nil, so that the field is still shown as a redacted secret.
			of.Set(reflect.New(of.Type().Elem()))
		case isSecret(v, f):
			of.SetZero()
		case f.rows:
			each(of, clearSecrets)
		}
	}
}
