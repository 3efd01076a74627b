topics:
  - {name: rates, records: [{key: EUR, value: 1}]}
