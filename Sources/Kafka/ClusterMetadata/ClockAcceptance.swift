import Platform

/// An operator's statement that the nodes' clocks are right, although they have jumped.
///
/// The statement includes the time, so that it does not cover a later jump.
package enum ClockAcceptance {
    package static let key = ConfigurationKey(
        "clock.accepted.time",
        .long(0...1 << 40),
        "0",
        broker: "clock.accepted.time",
        support: .since(.level4),
        "The time now, in seconds since 1970: setting it accepts a clock that has jumped to that time."
    )
}
