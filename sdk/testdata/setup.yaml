# The tests of each package start a broker with this file.
topics:
  - {name: rates, records: [{value: seeded}]}
