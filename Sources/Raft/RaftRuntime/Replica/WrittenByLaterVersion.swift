import Raft

/// The others have applied what this replica cannot read: it must not go on without.
package struct WrittenByLaterVersion: Error, CustomStringConvertible {
    let index: LogIndex

    package var description: String {
        "entry \(index) was written by a later version of this program; start that one, nothing is damaged"
    }
}
