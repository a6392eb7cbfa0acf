/// The hash of a record's key; keys that collide share their order, which only delays them.
///
/// It has 64 bits, so that among millions of keys a job does not wait a week behind an unrelated
/// one.
struct KeyHash: Hashable, Sendable {
    /// For a record that needs no order.
    static let unordered = KeyHash(value: 0)

    let value: UInt64

    private init(value: UInt64) { self.value = value }

    init(_ key: UnsafeRawBufferPointer) {
        func mix(_ number: UInt64) -> UInt64 {
            let product = (number ^ 0x2545_F491_4F6C_DD1D).multipliedFullWidth(
                by: 0x9E37_79B9_7F4A_7C15
            )
            return product.high ^ product.low
        }
        var (state, position) = (mix(UInt64(key.count)), 0)
        while position + 8 <= key.count {
            state = mix(state ^ key.loadUnaligned(fromByteOffset: position, as: UInt64.self))
            position += 8
        }
        var rest: UInt64 = 0
        while position < key.count {
            rest = rest &<< 8 | UInt64(key[position])
            position += 1
        }
        value = max(1, mix(mix(state ^ rest)))
    }
}
