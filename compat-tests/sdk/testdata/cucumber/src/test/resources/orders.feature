Feature: Billing
  Scenario Outline: The listener gets an order
    When the order "<order>" is placed
    Then billing has got "<order>"

    Examples:
      | order  |
      | first  |
      | second |
