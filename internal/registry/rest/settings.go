package rest

import "github.com/kbroker/kbroker/internal/registry/catalog"

func (q *request) settings() (any, error) {
	return queryCatalog(q, func(c *catalog.Catalog) (catalog.Settings, error) {
		if q.flag("defaultToGlobal") {
			return c.EffectiveSettings(q.subject()), nil
		}
		return c.OwnSettings(q.subject())
	})
}

func (q *request) setSettings() (any, error) {
	change := catalog.Change{Kind: catalog.SetSettings, Subject: q.subject()}
	if err := q.body(&change.Settings); err != nil {
		return nil, err
	}
	o, err := q.change(change)
	if len(o.Taken) == 0 {
		return rawBody("{}"), err
	}
	return o.Taken, err
}

func (q *request) deleteSettings() (any, error) {
	o, err := q.change(catalog.Change{Kind: catalog.DeleteSettings, Subject: q.subject()})
	return o.Settings, err
}

// modeObject is a mode in requests and responses.
type modeObject struct {
	Mode catalog.Mode `json:"mode"`
}

func (q *request) mode() (any, error) {
	mode, err := queryCatalog(q, func(c *catalog.Catalog) (catalog.Mode, error) {
		if q.flag("defaultToGlobal") {
			return c.EffectiveMode(q.subject()), nil
		}
		return c.OwnMode(q.subject())
	})
	return modeObject{mode}, err
}

func (q *request) setMode() (any, error) {
	var wanted modeObject
	if err := q.body(&wanted); err != nil {
		return nil, err
	}
	o, err := q.change(catalog.Change{Kind: catalog.SetMode, Subject: q.subject(), Mode: wanted.Mode,
		Force: q.flag("force")})
	return modeObject{o.Mode}, err
}

func (q *request) deleteMode() (any, error) {
	o, err := q.change(catalog.Change{Kind: catalog.DeleteMode, Subject: q.subject()})
	return modeObject{o.Mode}, err
}

func (q *request) contexts() (any, error) {
	names, err := queryCatalog(q, func(c *catalog.Catalog) ([]string, error) {
		return c.Contexts(q.query.Get("contextPrefix")), nil
	})
	return page(q, names, err)
}

func (q *request) deleteContext() (any, error) {
	_, err := q.change(catalog.Change{Kind: catalog.DeleteContext,
		Subject: catalog.Qualify(contextNamed(q.arguments[0]), "")})
	return noContent{}, err
}
