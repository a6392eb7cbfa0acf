import Mirroring
import Partitions
import ShareDelivery
import WriteCaching

/// The state that features keep in partitions.
///
/// Nodes and the tools for a stopped node read the same list: a repair that lacked a state would
/// drop its commands.
package enum RegisteredStates {
    package static var all: [any PartitionState.Type] {
        [ShareTable.self, MirrorSection.self, CachingSection.self, JobLosses.self]
    }
}
