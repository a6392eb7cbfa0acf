/// The reason why a host could not be opened or a group could not be started.
public enum RaftHostError: Error, Equatable, Sendable, CustomStringConvertible {
    /// A setting cannot be used.
    case invalidConfiguration(String)
    /// Another host, of this process or another, has the directory open.
    case directoryInUse(String)
    /// The directory belongs to another node or cluster.
    case foreignDirectory(String)
    /// A disk operation failed or the stored data is damaged; the text gives any remedy.
    case storage(String)
    /// The transport could not start.
    case network(String)
    /// This host's log has no record of the group.
    case unknownGroup(UInt64)
    /// The group is already running, or its log already exists.
    case groupExists(UInt64)
    /// This replica has lost data that no other replica has; the text describes the loss.
    case groupLost(UInt64, String)
    /// The host is closed.
    case closed

    public var description: String {
        switch self {
        case .invalidConfiguration(let reason): reason
        case .directoryInUse(let path): "\(path) is in use by another host"
        case .foreignDirectory(let reason): reason
        case .storage(let reason): reason
        case .network(let reason): reason
        case .unknownGroup(let group): "unknown group \(group)"
        case .groupExists(let group): "group \(group) already exists"
        case .groupLost(let group, let reason): "group \(group) cannot continue: \(reason)"
        case .closed: "the host is closed"
        }
    }
}
