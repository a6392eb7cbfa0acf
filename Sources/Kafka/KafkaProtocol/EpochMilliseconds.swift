/// Checks a number that an operator gives as milliseconds since 1970.
package enum EpochMilliseconds {
    /// The reason for refusing a number that looks like a present-day time in another unit.
    ///
    /// As milliseconds, such times are early in 1970 or after 2286. `Int64.max` means "never".
    package static func refusal(of number: Int64) -> String? {
        let reason: String? =
            switch number {
            case 1_000_000_000..<10_000_000_000: "in 1970, and looks like seconds"
            case 10_000_000_000_000..<Int64.max: "after 2286, and looks like a finer unit"
            default: nil
            }
        return reason.map { "\(number) milliseconds since 1970 is \($0)" }
    }
}
