// Command openapi writes the OpenAPI description of the control API, derived from the types of its calls.
package main

import (
	"encoding/json"
	"fmt"
	"os"
	"regexp"
	"slices"
	"strings"

	"github.com/kbroker/kbroker/internal/control"
	"github.com/kbroker/kbroker/internal/control/rest"
)

func main() {
	document, err := describe(control.New(control.Config{}).Routes())
	if err == nil {
		_, err = os.Stdout.Write(document)
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, "openapi:", err)
		os.Exit(1)
	}
}

type object = map[string]any

// describe returns the document. The output is deterministic.
func describe(routes []rest.Route) ([]byte, error) {
	paths, c := map[string]object{}, newComponents()
	for _, r := range routes {
		call, err := c.operation(r)
		if err != nil {
			return nil, fmt.Errorf("%s %s: %w", r.Method, r.Path, err)
		}
		if paths[r.Path] == nil {
			paths[r.Path] = object{}
		}
		paths[r.Path][strings.ToLower(r.Method)] = call
	}
	document, err := json.MarshalIndent(object{
		"openapi": "3.1.0",
		"info": object{"title": "kbroker control API", "version": "1",
			"description": "Controls a kbroker from tests: reset it, wait for conditions, inject faults and move its clock. " +
				"Calls also accept a single object in place of a list, numbers as strings and vice versa, and query parameters " +
				"in place of a body."},
		"servers":    []object{{"url": "/v1"}},
		"paths":      paths,
		"components": object{"schemas": c.schemas},
	}, "", " ")
	return append(document, '\n'), err
}

var pathPart = regexp.MustCompile(`\{(\w+)\}`)

func (c *components) operation(r rest.Route) (object, error) {
	call := object{"summary": r.Summary, "operationId": operationID(r)}
	in, err := c.unnamed(r.In, false)
	if err != nil {
		return nil, err
	}
	parameters := []object{}
	for _, m := range pathPart.FindAllStringSubmatch(r.Path, -1) {
		schema := in.Properties[m[1]]
		if schema == nil {
			return nil, fmt.Errorf("the request type has no field for the path parameter %s", m[1])
		}
		delete(in.Properties, m[1])
		in.Required = slices.DeleteFunc(in.Required, func(name string) bool { return name == m[1] })
		parameters = append(parameters, object{"name": m[1], "in": "path", "required": true, "schema": schema})
	}
	body, whole := in, false
	if name, ok := rest.BodyField(r.In); ok { // the other fields are query parameters
		body, whole = in.Properties[name], true
		delete(in.Properties, name)
	}
	if whole || r.Method == "GET" || r.Method == "DELETE" {
		for _, name := range in.PropertyOrder {
			schema := in.Properties[name]
			// Omit lists of objects, which can't be passed as query parameters.
			if schema != nil && (schema.Items == nil || schema.Items.Ref == "") {
				parameters = append(parameters, object{"name": name, "in": "query",
					"required": slices.Contains(in.Required, name), "schema": schema})
			}
		}
	}
	if r.Method != "GET" && r.Method != "DELETE" && (whole || in.Type != "object" || len(in.Properties) > 0) {
		if !whole && in.Type == "object" { // omit the fields that are path parameters
			in.PropertyOrder = slices.DeleteFunc(in.PropertyOrder, func(name string) bool { return in.Properties[name] == nil })
			if body, err = c.add(nameOf(r.In), r.In, in); err != nil {
				return nil, err
			}
		}
		call["requestBody"] = object{"required": in.Type != "object" || whole,
			"content": object{"application/json": object{"schema": body}}}
	}
	if r.Upload != "" {
		call["requestBody"] = object{"content": bytesOf(r.Upload)}
	}
	if len(parameters) > 0 {
		call["parameters"] = parameters
	}
	responses, err := c.responses(r, slices.Contains(in.PropertyOrder, "timeout"))
	call["responses"] = responses
	return call, err
}

// responses describes the responses of a call. waits is set if the call can time out.
func (c *components) responses(r rest.Route, waits bool) (object, error) {
	failure := ref("Failure")
	asJSON := func(schema any) object { return object{"application/json": object{"schema": schema}} }
	all := object{"default": object{"content": asJSON(failure), "description": "The call failed. 400: the request is " +
		"invalid. 404: the resource doesn't exist. 409: it conflicts with the current state. 503: no broker is ready. " +
		"500: internal error."}}
	if r.Out == nil {
		all["200"] = object{"description": "done", "content": bytesOf(r.Media)}
		return all, nil
	}
	out, err := c.named(r.Out, true)
	if err != nil {
		return nil, err
	}
	content := asJSON(out)
	if r.Events {
		content["text/event-stream"] = object{}
	}
	all["200"] = object{"description": "done", "content": content}
	if waits {
		all["504"] = object{"description": "The wait timed out. The state field describes the current state.",
			"content": asJSON(failure)}
	}
	return all, nil
}

// bytesOf describes a body that isn't JSON. Code generators support few media types, so a file is also described as
// generic binary data.
func bytesOf(media string) object {
	if strings.HasPrefix(media, "text/") {
		return object{media: object{"schema": object{"type": "string"}}}
	}
	file := object{"schema": object{"type": "string", "format": "binary"}}
	return object{media: file, "application/octet-stream": file}
}

// operationID builds a name such as postTopicsEmpty, for generated clients.
func operationID(r rest.Route) string {
	name := strings.ToLower(r.Method)
	for part := range strings.SplitSeq(r.Path, "/") {
		part = strings.Trim(part, "{}")
		if part != "" {
			name += strings.ToUpper(part[:1]) + part[1:]
		}
	}
	return name
}
