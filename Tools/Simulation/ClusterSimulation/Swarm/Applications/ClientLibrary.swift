/// The real client whose behaviour a simulated application copies.
enum ClientLibrary {
    case java, librdkafka, aiokafka

    /// Java's automatic commits repeat positions that have not changed.
    var repeatsUnchangedOffsets: Bool { self != .librdkafka }

    /// The name by which a broker knows to avoid the library's bugs.
    var software: String? { self == .librdkafka ? "librdkafka" : nil }
}

/// The member id and the generation or epoch in a request.
struct MemberIdentity: Equatable {
    var id: String
    var epoch: Int32

    /// What a consumer sends that assigns its own partitions.
    static let anonymous = MemberIdentity(id: "", epoch: -1)
}
