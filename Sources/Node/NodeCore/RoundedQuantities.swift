import Platform

extension ByteSize {
    /// A size for a message, as in `1.5 GiB`.
    package static func rounded(_ bytes: Int) -> String {
        let units = [("TiB", 40), ("GiB", 30), ("MiB", 20), ("KiB", 10)]
        guard let (name, shift) = units.first(where: { bytes >> $0.1 > 0 }) else {
            return "\(bytes) B"
        }
        return "\(Decimals.text(Double(bytes) / Double(1 << shift), 1)) \(name)"
    }
}

extension TimeUnit {
    /// A duration for a message, as in `3 hours`; it is rounded down.
    package func rounded(_ amount: Int) -> String {
        let seconds = Int(min(max(0, Double(amount) * Double(rawValue) / 1000), 1e18))
        let units = [("day", 86_400), ("hour", 3_600), ("minute", 60)]
        let (name, length) = units.first { seconds >= 2 * $0.1 } ?? ("second", 1)
        return counted(seconds / length, name)
    }
}
