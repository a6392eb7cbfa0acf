import Raft

/// The replica cannot read a committed entry, and must not continue without applying it.
package struct WrittenByLaterVersion: Error, CustomStringConvertible {
    let index: LogIndex

    package var description: String {
        "entry \(index) was written by a later version of this program; start that version, nothing is damaged"
    }
}
