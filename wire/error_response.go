package wire

import (
	"reflect"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// errorResponse returns a response with one entry per request entry, in which every error code field is set to e.
func errorResponse(req kmsg.Request, e *kerr.Error) kmsg.Response {
	resp := req.ResponseKind()
	fillError(reflect.ValueOf(req).Elem(), reflect.ValueOf(resp).Elem(), e.Code)
	if find, ok := req.(*kmsg.FindCoordinatorRequest); ok { // the request and response arrays have different names
		resp := resp.(*kmsg.FindCoordinatorResponse)
		resp.NodeID, resp.Port = -1, -1
		for _, key := range find.CoordinatorKeys {
			row := kmsg.NewFindCoordinatorResponseCoordinator()
			row.Key, row.NodeID, row.Port, row.ErrorCode, row.ErrorMessage = key, -1, -1, e.Code, &e.Description
			resp.Coordinators = append(resp.Coordinators, row)
		}
	}
	return resp
}

// fillError fills in a response or response entry: it sets the error code and copies the fields of the same name from
// the request. If the request entry is a plain string, such as a group ID, it is copied to the first field of the
// response entry.
func fillError(req, resp reflect.Value, code int16) {
	if d, ok := resp.Addr().Interface().(interface{ Default() }); ok {
		d.Default()
	}
	if req.Kind() == reflect.String && resp.Field(0).Kind() == reflect.String {
		resp.Field(0).Set(req)
	}
	for i := range resp.NumField() {
		name, to := resp.Type().Field(i).Name, resp.Field(i)
		if name == "ErrorCode" {
			to.SetInt(int64(code))
			continue
		}
		var from reflect.Value
		if req.Kind() == reflect.Struct {
			from = req.FieldByName(name)
		}
		switch {
		case !from.IsValid() || name == "Version" || name == "UnknownTags":
		case from.Type() == to.Type():
			to.Set(from)
		case from.Kind() == reflect.Slice && to.Kind() == reflect.Slice && to.Type().Elem().Kind() == reflect.Struct:
			rows := reflect.MakeSlice(to.Type(), from.Len(), from.Len())
			for n := range from.Len() {
				fillError(from.Index(n), rows.Index(n), code)
			}
			to.Set(rows)
		}
	}
}
