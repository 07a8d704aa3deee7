# Spot instances that only compute, in a group of their own. They have the members' role and security group.

module "guest" {
  source        = "../machine"
  cloud         = "aws"
  cloud_script  = file("${path.module}/cloud.sh")
  binary_sha256 = var.binary.sha256
  options       = var.options
  settings      = local.settings
  guest         = true
}

resource "aws_launch_template" "guest" {
  count                  = var.guests > 0 ? 1 : 0
  name_prefix            = "${var.name}-guest-"
  image_id               = aws_launch_template.peer.image_id
  vpc_security_group_ids = [aws_security_group.peers.id]
  user_data              = base64encode(module.guest.cloud_init)

  iam_instance_profile {
    arn = aws_iam_instance_profile.peer.arn
  }

  metadata_options {
    http_endpoint = "enabled"
    http_tokens   = "required"
  }

  block_device_mappings {
    device_name = "/dev/sda1"

    ebs {
      volume_size           = var.guest_disk_gib
      volume_type           = "gp3"
      encrypted             = true
      delete_on_termination = true
    }
  }
}

# It has no lifecycle hook: a guest has nothing to hand over.
resource "aws_autoscaling_group" "guests" {
  count               = var.guests > 0 ? 1 : 0
  name                = "${aws_autoscaling_group.peers.name}-guests"
  vpc_zone_identifier = var.subnet_ids
  min_size            = var.guests
  max_size            = var.guests
  # The mesh works without them, so a lack of spot capacity fails nothing.
  wait_for_capacity_timeout = "0"

  mixed_instances_policy {
    instances_distribution {
      on_demand_percentage_above_base_capacity = 0
      spot_allocation_strategy                 = "price-capacity-optimized"
    }

    launch_template {
      launch_template_specification {
        launch_template_id = aws_launch_template.guest[0].id
        version            = aws_launch_template.guest[0].latest_version
      }

      dynamic "override" {
        for_each = coalesce(var.guest_instance_types, var.instance_types)

        content {
          instance_type = override.value
        }
      }
    }
  }

  tag {
    key                 = "Name"
    value               = "${var.name}-guest"
    propagate_at_launch = true
  }
}
