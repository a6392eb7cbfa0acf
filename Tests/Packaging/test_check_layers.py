"""scripts/check-layers, the lint of imports and of extensions of the central types."""

import runpy
from pathlib import Path

from broker import ROOT

SOURCE = """\
extension MetadataImage {}
package extension ClusterMetadata.MetadataImage: Equatable {}
extension MetadataImage.Topic {}
extension PartitionShard {}
extension Partition {}
extension PartitionList {}
"""


def refused(folder):
    check = runpy.run_path(str(ROOT / "scripts/check-layers"))["foreign_extensions"]
    lines = check(Path(folder, "Example.swift"), SOURCE)
    return [line.removeprefix(f"{folder}/Example.swift:") for line in lines]


def test_only_its_own_module_extends_the_metadata_image_or_the_partitions():
    remedy = "give the feature a type of its own"
    image = [f"{line}: extends MetadataImage; {remedy}" for line in (1, 2)]
    partitions = [f"4: extends PartitionShard; {remedy}", f"5: extends Partition; {remedy}"]
    assert refused("Sources/Node/Undo") == image + partitions
    assert refused("Sources/Node/Partitions/Lifecycle") == image
    assert refused("Sources/Kafka/ClusterMetadata/Undo") == partitions
